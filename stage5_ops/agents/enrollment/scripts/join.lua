-- join: gives a name to a credential, and uses the join token once. A refusal changes nothing.
-- A credential that has joined before gets the labels of a new token, if that has any.
-- Returns {OK, the identity}; {SAME, the identity}: it has joined before, whatever became of the token since
--         {CREDENTIAL_REVOKED}; {OTHER_NAME, the identity}: the credential has joined with another name
--         {UNKNOWN}, {REVOKED}, {USED}, {EXPIRED}: the token is; {RESERVED}: the token is for another name
--         {TAKEN}, {TAKEN_DIRECT}, {TAKEN_REVOKED}: the name is; {BUSY}: its last owner still has a lease or tasks
--         {HAS_SECRET}: a secret is limited to this name; {RUNNING}: its labels would change while it has a lease
--         {FOREIGN}: the name is taken outside the token's project; {OTHER_PROJECT}: the credential has another owner
--         {FULL}: `most_agents` are connected, or about to connect
local Joined = require 'stage5_ops.agents.enrollment.scripts.joined'
local Machines = require 'stage5_ops.agents.ownership.scripts.machines'
local Time = require 'lib.time'

-- `credential` is a hash, like `token_digest`.
local joined_agents, credentials, tokens, known_agents, lease, in_flight, _, secrets = unpack(KEYS, 8, 15)
local connected, recent, forgotten = KEYS[16], KEYS[18], KEYS[19]
local agent, credential, token_id, token_digest, most_agents = unpack(ARGV, 3, 7)
-- For so many ms after its join, an agent counts without a lease. Otherwise any number could join at the same moment.
local CONNECTS_WITHIN = 60000

local token = cjson.decode(redis.call('HGET', tokens, token_id) or '{}')
local project = token.project or 'default'
local its_project = Machines.owner_in(redis.call('HGET', space .. 'agents:projects', agent))
if token.project then
  -- The tokens of a removed project don't work for a later one with the same id.
  local settings = redis.call('HGET', space .. 'projects:all', project)
  token = settings and token.createdAt >= (decoded(settings).since or '') and token or {}
end

local function changes_identity(identity)
  -- A server's own agent has no token; its labels are a setting. The token with which an agent has joined does not undo
  -- `dts agent label`: a container repeats its join at each start.
  if token.digest ~= token_digest or identity.token == '' or identity.token == token_id then
    return false
  end
  local old, new = cjson.decode(identity.labels), cjson.decode(token.labels)
  return project ~= its_project or next(new) ~= nil and not Joined.same_labels(old, new)
end

local function is_full()
  local room = tonumber(most_agents) - redis.call('ZCARD', connected)
  if room > redis.call('ZCARD', recent) then
    return false
  end
  for _, other in ipairs(redis.call('ZRANGEBYSCORE', recent, Time.now - CONNECTS_WITHIN, Time.now)) do
    if not redis.call('ZSCORE', connected, other) then
      room = room - 1
    end
  end
  return room <= 0
end

local function enroll()
  local identity = cjson.encode({ agent = agent, labels = token.labels, joinedAt = Time.stamp, token = token_id })
  token.used = token.used + 1
  redis.call('HSET', tokens, token_id, cjson.encode(token))
  redis.call('HSET', credentials, credential, identity)
  redis.call('HSET', joined_agents, agent, credential)
  redis.call('HDEL', forgotten, agent)
  if project == its_project then
    Machines.ask_guests_again(agent)
  else
    Machines.set_ownership(agent, project, {}, {})
  end
  return { 'OK', identity }
end

local before = redis.call('HGET', credentials, credential)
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

if token.digest ~= token_digest then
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
  return redis.call('EXISTS', lease) == 1 and { 'RUNNING' } or enroll()
end

local owner = redis.call('HGET', joined_agents, agent) or redis.call('HGET', forgotten, agent)
owner = owner and cjson.decode(redis.call('HGET', credentials, owner) or '{}')
-- While attempts of the last owner may still run, a new one could report them, or claim that they have ended.
local busy = redis.call('EXISTS', lease, in_flight) > 0
local known = busy or redis.call('SISMEMBER', known_agents, agent) == 1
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
for _, secret in ipairs(token.reuse and {} or redis.call('HVALS', secrets)) do
  if string.find(secret, '"dts.agent":"' .. agent .. '"', 1, true) then
    return { token.project and 'FOREIGN' or 'HAS_SECRET' }
  end
end
if is_full() then
  return { 'FULL' }
end

redis.call('ZADD', recent, Time.now, agent)
redis.call('ZREMRANGEBYSCORE', recent, '-inf', Time.now - CONNECTS_WITHIN)
return enroll()
