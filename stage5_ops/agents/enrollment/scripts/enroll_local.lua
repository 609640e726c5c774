-- enroll_local: gives a name and labels to the credential of a server's own agent. Its earlier credential ends.
-- KEYS    as in `join`
-- ARGV    3 agent  4 the credential's hash  5 its labels as JSON  6 '1' if its tasks run as the server's user
-- Returns {OK, the identity}; {SAME, the identity}: it is revoked, and stays so; {TAKEN}: another machine has the name
local Machines = require 'stage5.machines'
local Time = require 'lib.time'

local agent, credential = ARGV[3], ARGV[4]
local before = redis.call('HGET', KEYS[9], credential)
local identity = cjson.decode(before or '{}')
-- A retired agent returns, unless another credential has got its name since.
if identity.revokedAt and not (identity.retired and redis.call('HGET', KEYS[8], identity.agent) == credential) then
  return { 'SAME', before }
end
local held_by = redis.call('HGET', KEYS[8], agent)
if held_by and held_by ~= credential then
  local owner = cjson.decode(redis.call('HGET', KEYS[9], held_by) or '{}')
  if owner.token ~= '' and (not owner.revokedAt or redis.call('EXISTS', KEYS[12], KEYS[13]) > 0)
    or Machines.owner_in(redis.call('HGET', space .. 'agents:projects', agent)) ~= 'default' then
    return { 'TAKEN' }
  end
  owner.revokedAt = owner.revokedAt or Time.stamp
  redis.call('HSET', KEYS[9], held_by, cjson.encode(owner))
end
if identity.agent and identity.agent ~= agent then
  -- The server's machine has a new name.
  redis.call('HDEL', KEYS[8], identity.agent)
  Machines.set_ownership(identity.agent, 'default', {}, {})
end
-- A restart changes nothing, so it also works while Redis is full.
if held_by == credential and not identity.retired and identity.labels == ARGV[5]
  and (identity.sharesUser or '') == ARGV[6] then
  return { 'OK', before }
end
identity = cjson.encode({ agent = agent, labels = ARGV[5], joinedAt = identity.joinedAt or Time.stamp, token = '',
  sharesUser = ARGV[6] })
-- So does the first start after an upgrade: a full Redis refuses no write of a script that begins with a deletion.
redis.call('HDEL', KEYS[9], credential)
redis.call('HSET', KEYS[9], credential, identity)
redis.call('HSET', KEYS[8], agent, credential)
return { 'OK', identity }
