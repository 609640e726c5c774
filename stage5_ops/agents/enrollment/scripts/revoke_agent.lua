-- revoke_agent: ends an agent's credential. Its lease stays, because its tasks may run until that ends.
-- Returns {answer, '1' if it is a server's own agent, its tasks}. A dry run returns the same, and writes nothing.
--         OK; SAME: it was revoked before; NOT_FOUND: no agent has joined with this name
--         Each task is {id, the status that requeue.lua will give it}.
local Attempts = require 'lib.attempts'
local MaxLost = require 'stage5_ops.agents.unreachable.scripts.max_lost'
local Time = require 'lib.time'

-- `mode` is 'revoke', 'dry-run', or 'retire' if its server now runs without an agent. `enroll_local` undoes only that.
local joined_agents, credentials, in_flight, seen_agents, forgotten = KEYS[8], KEYS[9], KEYS[13], KEYS[14], KEYS[19]
local agent, mode, max_lost = ARGV[3], ARGV[4], tonumber(ARGV[5])
local retired = mode == 'retire' or nil

local function next_status(key)
  local task = {}
  task.status, task.lost, task.onAgentLost, task.cancelRequested =
    hmget(key, 'status', 'lost', 'onAgentLost', 'cancelRequested')
  local own_max_lost = task.status == 'RUNNING' and MaxLost.most_lost(key)
  return (Attempts.after_take_back(task, 'AGENT_LOST', max_lost, own_max_lost))
end

local credential = redis.call('HGET', joined_agents, agent) or redis.call('HGET', forgotten, agent)
if not credential then
  return { 'NOT_FOUND', '', {} }
end
local identity = cjson.decode(redis.call('HGET', credentials, credential) or '{}')
local is_local, tasks = identity.token == '' and '1' or '', {}
for n, id in ipairs(redis.call('ZRANGE', in_flight, 0, -1)) do
  tasks[n] = { id, next_status(space .. 'task:' .. id) }
end
if identity.revokedAt and (retired or not identity.retired) then
  return { 'SAME', is_local, tasks }
elseif mode == 'dry-run' then
  return { 'OK', is_local, tasks }
end
-- A full Redis refuses only the first write of a script, and never a deletion. So revoking works then, too.
redis.call('HDEL', credentials, credential)
identity.revokedAt, identity.retired = Time.stamp, retired
redis.call('HSET', credentials, credential, cjson.encode(identity))
-- It is gone on purpose, so no banner or alert should call it lost.
local readable, seen = pcall(cjson.decode, redis.call('HGET', seen_agents, agent) or '')
if readable and type(seen) == 'table' then
  seen.stopped = true
  seen.revoked = true
  redis.call('HSET', seen_agents, agent, cjson.encode(seen))
end
return { 'OK', is_local, tasks }
