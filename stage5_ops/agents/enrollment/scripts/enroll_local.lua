-- enroll_local: gives a name and labels to the credential of a server's own agent. Its earlier credential ends.
-- Returns {OK, the identity}; {SAME, the identity}: it is revoked, and stays so; {TAKEN}: another machine has the name
local Machines = require 'stage5_ops.agents.ownership.scripts.machines'
local Time = require 'lib.time'

-- `credential` is a hash, and `labels` is JSON.
local joined_agents, credentials, lease, in_flight = KEYS[8], KEYS[9], KEYS[12], KEYS[13]
local agent, credential, labels = unpack(ARGV, 3, 5)

local before = redis.call('HGET', credentials, credential)
local identity = cjson.decode(before or '{}')
-- A retired agent returns, unless another credential has got its name since.
if identity.revokedAt and not (identity.retired and redis.call('HGET', joined_agents, identity.agent) == credential) then
  return { 'SAME', before }
end
local held_by = redis.call('HGET', joined_agents, agent)
if held_by and held_by ~= credential then
  local owner = cjson.decode(redis.call('HGET', credentials, held_by) or '{}')
  if owner.token ~= '' and (not owner.revokedAt or redis.call('EXISTS', lease, in_flight) > 0)
    or Machines.owner_in(redis.call('HGET', space .. 'agents:projects', agent)) ~= 'default' then
    return { 'TAKEN' }
  end
  owner.revokedAt = owner.revokedAt or Time.stamp
  redis.call('HSET', credentials, held_by, cjson.encode(owner))
end
if identity.agent and identity.agent ~= agent then
  -- The server's machine has a new name.
  redis.call('HDEL', joined_agents, identity.agent)
  redis.call('ZREM', space .. 'agents:by-boot', identity.agent) -- A direct agent may take this name.
  Machines.set_ownership(identity.agent, 'default', {}, {})
end
-- A restart changes nothing, so it also works while Redis is full.
if held_by == credential and not identity.retired and identity.labels == labels then
  return { 'OK', before }
end
identity = cjson.encode({ agent = agent, labels = labels, joinedAt = identity.joinedAt or Time.stamp, token = '' })
-- A start with changes works too: a full Redis refuses no write of a script that begins with a deletion.
redis.call('HDEL', credentials, credential)
redis.call('HSET', credentials, credential, identity)
redis.call('HSET', joined_agents, agent, credential)
return { 'OK', identity }
