-- declare_lost: an admin says that an agent's machine is off. Its running attempts with `onAgentLost: wait` may be
-- taken back now, which the leading scheduler does. Their boots can't get a lease again.
-- If the agent has started again, the admin names its new boot, which is spared even if it has just lost its lease.
-- Returns {answer, task id, ...}
--         OK; SAME: no attempt waits, or all were declared lost before;
--         STALE_STATE: a boot has the lease and is not spared
local Time = require 'lib.time'

local lease, in_flight, evicted, task_prefix = unpack(KEYS, 8, 11)
local agent, evicted_ms, spared = unpack(ARGV, 3, 5)

if redis.call('EXISTS', lease) == 1 and hmget(lease, 'boot') ~= spared then
  return { 'STALE_STATE' }
end
local answer = { 'SAME' }
for _, id in ipairs(redis.call('ZRANGE', in_flight, 0, -1)) do
  local task = task_prefix .. id
  local status, on_lost, its_agent, boot, declared_by =
    hmget(task, 'status', 'onAgentLost', 'agent', 'boot', 'declaredLostBy')
  if status == 'RUNNING' and on_lost == 'wait' and its_agent == agent and boot ~= spared then
    if not declared_by then
      redis.call('ZADD', evicted, Time.now + tonumber(evicted_ms), boot)
      redis.call('HSET', task, 'declaredLostBy', by)
      answer[1] = 'OK'
    end
    answer[#answer + 1] = id
  end
end
return answer
