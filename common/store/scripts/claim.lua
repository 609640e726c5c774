-- claim: the agent of stage 1 takes ready tasks from the queue. PENDING -> SCHEDULED -> RUNNING in one step.
-- The ids come from the queue, so the script builds the keys of hashes and histories.
-- Returns {'FENCED'} if this boot does not have the lease, or {'OK', the first task's hash as a flat list, ...}
local Agents = require 'lib.agents'
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Limits = require 'lib.limits'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local pending, lease, in_flight, task_prefix, known_agents = unpack(KEYS, 8, 12)
local agent, boot, limit = ARGV[3], ARGV[4], tonumber(ARGV[5])
local FIELDS = { 'status', 'attempt', 'taskId', 'startedAt', 'expiresAt', 'limits', 'watches', unpack(Hooks.fields.claim) }
local MAX_PARKED_PER_CALL = 200

if redis.call('HGET', lease, 'boot') ~= boot then
  return { 'FENCED' }
elseif Agents.on_hold() then
  return { 'OK' }
end

-- Starts the next attempt, and returns the task's hash.
local function start(task, last_attempt)
  local attempt = Attempts.next_attempt(last_attempt)
  if attempt ~= '1' then
    Attempts.forget_result(task.key)
  end
  Status.move(task.id, task.key, 'PENDING', 'RUNNING', 'attempt', attempt, 'agent', agent, 'boot', boot,
    'startedAt', Time.stamp)
  Attempts.add_in_flight(in_flight, task.id)
  if task.watches then
    Watches.wake(task.id, task.key, task.watches)
  end
  redis.call('RPUSH', task.history,
    History.entry('assign', 'PENDING', 'SCHEDULED', attempt, History.agent_json(agent, boot)),
    History.start_entry('SCHEDULED', attempt, agent, boot))
  return redis.call('HGETALL', task.key)
end

local granted = { 'OK' }
local parked_count = 0
while #granted <= limit and parked_count < MAX_PARKED_PER_CALL do
  local free_slots = limit + 1 - #granted
  local popped = redis.call('ZPOPMIN', pending, string.format('%d', free_slots))
  for at = 1, #popped, 2 do
    local id = popped[at]
    local score = popped[at + 1]
    local key = task_prefix .. id
    local task = Status.read(id, key, key .. ':history', FIELDS)
    local attempt = Attempts.last_attempt(id, task.taskId, task.attempt)
    -- The queue is only a hint. Tasks that are not PENDING any more are skipped.
    if not attempt then
      Queue.forget_id(pending, id)
    elseif task.status == 'PENDING' then
      if task.expiresAt and Deadlines.too_late(task.startedAt, task.expiresAt) then
        Ending.expire(id, key, task.history, 'PENDING', attempt, task.expiresAt)
      elseif not Hooks.pass_or_hold.claim(task) then
        redis.call('ZADD', space .. 'queue:delayed', Time.now + Queue.RECHECK_MS, id)
        parked_count = parked_count + 1
      elseif task.limits and not Limits.take_slots(key, id, task.limits, score) then
        parked_count = parked_count + 1
      else
        granted[#granted + 1] = start(task, attempt)
      end
    end
  end
  if #popped < 2 * free_slots then
    break
  end
end
if parked_count == MAX_PARKED_PER_CALL then
  -- More ready tasks may wait behind the parked ones.
  redis.call('LPUSH', space .. 'bell:pending', 1)
end
if #granted > 1 then
  redis.call('SADD', known_agents, agent)
end
return granted
