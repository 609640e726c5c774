-- resolve_step: stores what a task-manager has decided about a step.
-- The values that it has read are still valid if the step is unchanged: `retry` refuses a task while a step that needs
-- it is being resolved.
-- Returns OK; STALE_STATE: the step has changed
local History = require 'lib.history'
local Status = require 'lib.status'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'
local Warnings = require 'stage5.warnings'
local Watches = require 'lib.watches'

local task, delayed = unpack(KEYS, 8, 9)
-- The step's createdAt, unresolved, stepRound and stepWakes are given as the caller read them.
local id, created_at, phase, round, wakes = unpack(ARGV, 3, 7)
-- The outcome is 'run': an agent may get it; 'ready': it may be opened; a final status, with a reason and an error; or
-- when to look again: 'again' at once, 'soon' after RECHECK_MS, 'wait' after OPEN_AGAIN.
local outcome, reason, error_text = unpack(ARGV, 8, 10)
local new_fields = { unpack(ARGV, 11) } -- field, value, ...
local OPEN_AGAIN = 30000

local its_created_at, its_wakes, attempt, watches = hmget(task, 'createdAt', 'stepWakes', 'attempt', 'watches')
local was_woken = (its_wakes or '') ~= wakes
if its_created_at ~= created_at or not Steps.step_is(task, phase, round) or Status.final[outcome] and was_woken then
  return 'STALE_STATE'
end
redis.call('HDEL', task, 'waiting', 'waitingIds')
if new_fields[1] then
  redis.call('HSET', task, unpack(new_fields))
end
if Status.final[outcome] then
  Warnings.warn_of_step(task)
  Steps.end_step(id, task, outcome, reason, error_text)
elseif outcome == 'again' then
  Steps.queue_step(id)
elseif outcome == 'wait' then
  redis.call('ZADD', delayed, Time.now + OPEN_AGAIN, id)
elseif outcome ~= 'soon' then
  redis.call('HSET', task, 'unresolved', 'ready', 'updatedAt', Time.stamp)
  if outcome == 'run' then
    redis.call('HDEL', task, 'unresolved')
  end
  redis.call('RPUSH', task .. ':history', History.entry('resolve', 'PENDING', 'PENDING', attempt, ''))
  if watches then
    Watches.wake(id, task, watches)
  end
  Steps.go_on(id, task)
end
return 'OK'
