-- confirm_end: a revoked agent says that no process of some of its boots is left. Their lease ends, and the leading
-- scheduler may take their tasks back at once, also those with `onAgentLost: wait` (wait.lua).
-- Returns OK; FENCED: the name is not revoked, or belongs to another credential by now

-- `joined_at` tells this credential from a later one with the same name. `ended` is JSON: boot -> how it has ended.
local joined_agents, credentials, lease, in_flight = KEYS[8], KEYS[9], KEYS[12], KEYS[13]
local agent, joined_at, ended = ARGV[3], ARGV[4], decoded(ARGV[5])

local credential = redis.call('HGET', joined_agents, agent)
local identity = decoded(credential and redis.call('HGET', credentials, credential))
if not identity.revokedAt or identity.joinedAt ~= joined_at then
  return 'FENCED'
end
if ended[hmget(lease, 'boot') or ''] then
  redis.call('DEL', lease)
end
for _, id in ipairs(redis.call('ZRANGE', in_flight, 0, -1)) do
  local task = space .. 'task:' .. id
  local status, on_lost, its_agent, boot = hmget(task, 'status', 'onAgentLost', 'agent', 'boot')
  if status == 'RUNNING' and on_lost == 'wait' and its_agent == agent and ended[boot] then
    redis.call('HSET', task, 'endedBy', ended[boot])
  end
end
return 'OK'
