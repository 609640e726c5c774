-- join: gives a name to a credential, and uses the join token once. A refusal changes nothing.
-- A credential that has joined before gets the labels of a new token, if that has any.
-- KEYS    8 agents:joined  9 agents:credentials  10 join:tokens  11 agents:known  12 the agent's lease
--         13 the agent's list of tasks  14 agents:seen (not used)  15 secrets
-- ARGV    3 agent  4 the credential's hash  5 the token's id  6 the token's hash
-- Returns {OK, the identity}; {SAME, the identity}: it has joined before, whatever became of the token since
--         {CREDENTIAL_REVOKED}; {OTHER_NAME, the identity}: the credential has joined with another name
--         {UNKNOWN}, {REVOKED}, {USED}, {EXPIRED}: the token is; {RESERVED}: the token is for another name
--         {TAKEN}, {TAKEN_DIRECT}, {TAKEN_REVOKED}: the name is; {BUSY}: its last owner still has a lease or tasks
--         {HAS_SECRET}: a secret is limited to this name; {RUNNING}: its labels would change while it has a lease
--         {FOREIGN}: the name is taken outside the token's project; {OTHER_PROJECT}: the credential has another owner
local Joined = require 'stage5.joined'
local Machines = require 'stage5.machines'
local Time = require 'lib.time'

local agent, credential = ARGV[3], ARGV[4]
local token = cjson.decode(redis.call('HGET', KEYS[10], ARGV[5]) or '{}')
local project, its_project = token.project or 'default', Machines.owner_in(redis.call('HGET', space .. 'agents:projects', agent))
if token.project then
  -- The tokens of a removed project don't work for a later one with the same id.
  local settings = redis.call('HGET', space .. 'projects:all', project)
  token = settings and token.createdAt >= (decoded(settings).since or '') and token or {}
end

local function changes_identity(identity)
  -- A server's own agent has no token; its labels are a setting. The token with which an agent has joined does not undo
  -- `dts agent label`: a container repeats its join at each start.
  if token.digest ~= ARGV[6] or identity.token == '' or identity.token == ARGV[5] then
    return false
  end
  local old, new = cjson.decode(identity.labels), cjson.decode(token.labels)
  return project ~= its_project or next(new) ~= nil and not Joined.same_labels(old, new)
end

local function enroll()
  local identity = cjson.encode({ agent = agent, labels = token.labels, joinedAt = Time.stamp, token = ARGV[5] })
  token.used = token.used + 1
  redis.call('HSET', KEYS[10], ARGV[5], cjson.encode(token))
  redis.call('HSET', KEYS[9], credential, identity)
  redis.call('HSET', KEYS[8], agent, credential)
  if project == its_project then
    Machines.ask_guests_again(agent)
  else
    Machines.set_ownership(agent, project, {}, {})
  end
  return { 'OK', identity }
end

local before = redis.call('HGET', KEYS[9], credential)
if before then
  local identity = cjson.decode(before)
  if identity.revokedAt then
    return { 'CREDENTIAL_REVOKED' }
  elseif identity.agent ~= agent then
    return { 'OTHER_NAME', before }
  elseif not changes_identity(identity) then
    return { 'SAME', before }
  end
end

if token.digest ~= ARGV[6] then
  return { 'UNKNOWN' }
elseif token.revokedAt then
  return { 'REVOKED' }
elseif token.used >= token.uses then
  return { 'USED' }
elseif token.expiresAt <= Time.stamp then
  return { 'EXPIRED' }
elseif token.reuse and token.reuse ~= agent then
  return { 'RESERVED' }
elseif before and project ~= its_project then
  return { 'OTHER_PROJECT' }
elseif before then
  -- Schedulers read the labels from the lease, which would keep the old ones.
  return redis.call('EXISTS', KEYS[12]) == 1 and { 'RUNNING' } or enroll()
end

local owner = redis.call('HGET', KEYS[8], agent)
owner = owner and cjson.decode(redis.call('HGET', KEYS[9], owner) or '{}')
-- While attempts of the last owner may still run, a new one could report them, or claim that they have ended.
local busy = redis.call('EXISTS', KEYS[12], KEYS[13]) > 0
local known = busy or redis.call('SISMEMBER', KEYS[11], agent) == 1
if project ~= its_project and (owner or known or token.reuse) then
  return { 'FOREIGN' }
elseif owner and not owner.revokedAt then
  return { 'TAKEN' }
elseif not token.reuse and owner then
  return { 'TAKEN_REVOKED' }
elseif not token.reuse and known then
  return { 'TAKEN_DIRECT' }
elseif busy then
  return { 'BUSY' }
end
-- Version 0.5.0 let a secret be limited to a free name, and a server's own agent frees its name when it gets another.
for _, secret in ipairs(token.reuse and {} or redis.call('HVALS', KEYS[15])) do
  if string.find(secret, '"dts.agent":"' .. agent .. '"', 1, true) then
    return { token.project and 'FOREIGN' or 'HAS_SECRET' }
  end
end

return enroll()
