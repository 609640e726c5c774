-- declare_lost: an admin says that an agent's machine is off. Its running attempts with `onAgentLost: wait` may be
-- taken back now, which the leading scheduler does. Their boots can't get a lease again.
-- KEYS    8 the agent's lease  9 the agent's list of tasks  10 agents:evicted  11 the prefix of task hashes
-- ARGV    3 agent  4 for how many ms to remember an evicted boot
-- Returns {answer, task id, ...}
--         OK; SAME: no attempt waits, or all were declared lost before; STALE_STATE: the agent has a lease
local Time = require 'lib.time'

if redis.call('EXISTS', KEYS[8]) == 1 then
  return { 'STALE_STATE' }
end
local answer = { 'SAME' }
for _, id in ipairs(redis.call('ZRANGE', KEYS[9], 0, -1)) do
  local task = KEYS[11] .. id
  local found = { fields(task, 'status', 'onAgentLost', 'agent', 'boot', 'declaredLostBy') }
  if found[1] == 'RUNNING' and found[2] == 'wait' and found[3] == ARGV[3] then
    if not found[5] then
      redis.call('ZADD', KEYS[10], Time.now + tonumber(ARGV[4]), found[4])
      redis.call('HSET', task, 'declaredLostBy', by)
      answer[1] = 'OK'
    end
    answer[#answer + 1] = id
  end
end
return answer
