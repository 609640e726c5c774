-- resolve_step: stores what a task-manager has decided about a step.
-- The values that it has read are still valid if the step is unchanged: `retry` refuses a task while a step that needs
-- it is being resolved.
-- KEYS    8 the task's hash  9 queue:delayed
-- ARGV    3 id  4-7 its createdAt, unresolved, stepRound and stepWakes, as the caller read them
--         8 'run': an agent may get it; 'ready': it may be opened; a final status; or when to look again:
--           'again' at once, 'soon' after LOOK_AGAIN, 'wait' after OPEN_AGAIN
--         9 the reason and 10 the error of a final status, then fields of the task: field, value, ...
-- Returns OK; STALE_STATE: the step has changed
local History = require 'lib.history'
local Status = require 'lib.status'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'
local Warnings = require 'stage5.warnings'
local Watches = require 'lib.watches'

local OPEN_AGAIN = 30000
local task = KEYS[8]
local id, created_at, phase, round, wakes, outcome = unpack(ARGV, 3, 8)
local found = { fields(task, 'createdAt', 'stepWakes', 'attempt', 'watches') }
if found[1] ~= created_at or not Steps.step_is(task, phase, round) or Status.final[outcome] and (found[2] or '') ~= wakes then
  return 'STALE_STATE'
end
redis.call('HDEL', task, 'waiting', 'waitingIds')
if ARGV[11] then
  redis.call('HSET', task, unpack(ARGV, 11))
end
if Status.final[outcome] then
  Warnings.warn_of_step(task)
  Steps.end_step(id, task, outcome, ARGV[9], ARGV[10])
elseif outcome == 'again' then
  Steps.queue_step(id)
elseif outcome == 'wait' then
  redis.call('ZADD', KEYS[9], Time.now + OPEN_AGAIN, id)
elseif outcome ~= 'soon' then
  redis.call('HSET', task, 'unresolved', 'ready', 'updatedAt', Time.stamp)
  if outcome == 'run' then
    redis.call('HDEL', task, 'unresolved')
  end
  redis.call('RPUSH', task .. ':history', History.entry('resolve', 'PENDING', 'PENDING', found[3], ''))
  if found[4] then
    Watches.wake(id, task, found[4])
  end
  Steps.go_on(id, task)
end
return 'OK'
