-- claim: the agent of stage 1 takes ready tasks from the queue. PENDING -> SCHEDULED -> RUNNING in one step.
-- KEYS    8 queue:pending  9 the agent's lease  10 the agent's list of tasks  11 the prefix of task hashes
--         12 agents:known
--         The ids come from the queue, so the script builds the keys of hashes and histories.
-- ARGV    3 agent  4 boot  5 the most tasks to take
-- Returns {'FENCED'} if this boot does not have the lease, or {'OK', the first task's hash as a flat list, ...}
local Agents = require 'lib.agents'
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Joined = require 'stage5.joined'
local Limits = require 'lib.limits'
local Queue = require 'lib.queue'
local Quotas = require 'stage5.quotas'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local agent, boot, limit = ARGV[3], ARGV[4], tonumber(ARGV[5])
if redis.call('HGET', KEYS[9], 'boot') ~= boot then
  return { 'FENCED' }
elseif Agents.on_hold() then
  return { 'OK' }
end
local granted = { 'OK' }
local PARKED_AT_MOST = 200
local parked = 0
while #granted <= limit and parked < PARKED_AT_MOST do
  local wanted = limit + 1 - #granted
  local popped = redis.call('ZPOPMIN', KEYS[8], string.format('%d', wanted))
  for i = 1, #popped, 2 do
    local id = popped[i]
    local task = KEYS[11] .. id
    local found = { fields(task, 'status', 'attempt', 'taskId', 'startedAt', 'expiresAt', 'limits', 'stage5', 'watches',
      'project') }
    local attempt = Attempts.last_attempt(id, found[3], found[2])
    -- The queue is only a hint. Tasks that are not PENDING any more are skipped.
    if not attempt then
      Queue.forget_id(KEYS[8], id)
    elseif found[1] == 'PENDING' and Deadlines.too_late(found[4], found[5]) then
      Ending.expire(id, task, task .. ':history', found[1], attempt, found[5])
    elseif found[1] == 'PENDING' and (found[7] or found[9]) then
      Joined.leave_to_its_agents(task, id)
      parked = parked + 1
    elseif found[1] == 'PENDING' and Quotas.at_max_running(Quotas.project_of_task(id)) then
      redis.call('ZADD', space .. 'queue:delayed', Time.now + Queue.LOOK_AGAIN, id)
      parked = parked + 1
    elseif found[1] == 'PENDING' and found[6] and not Limits.take_places(task, id, found[6], popped[i + 1]) then
      parked = parked + 1
    elseif found[1] == 'PENDING' then
      attempt = Attempts.next_attempt(attempt)
      if attempt ~= '1' then
        Attempts.forget_result(task)
      end
      Status.move(id, task, 'PENDING', 'RUNNING', 'attempt', attempt, 'agent', agent, 'boot', boot, 'startedAt', Time.stamp)
      Attempts.hold(KEYS[10], id)
      if found[8] then
        Watches.wake(id, task, found[8])
      end
      redis.call('RPUSH', task .. ':history', History.entry('assign', 'PENDING', 'SCHEDULED', attempt, History.where_of(agent, boot)),
        History.start_entry('SCHEDULED', attempt, agent, boot))
      granted[#granted + 1] = redis.call('HGETALL', task)
    end
  end
  if #popped < 2 * wanted then
    break
  end
end
if parked == PARKED_AT_MOST then
  -- More ready tasks may wait behind the parked ones.
  redis.call('LPUSH', space .. 'bell:pending', 1)
end
if #granted > 1 then
  redis.call('SADD', KEYS[12], agent)
end
return granted
