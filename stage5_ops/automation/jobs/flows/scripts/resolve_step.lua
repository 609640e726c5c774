-- resolve_step: stores what a task-manager has decided about a step.
-- The values that it has read are still valid if the step is unchanged: `retry` refuses a task while a step that needs
-- it is being resolved.
-- Returns OK; STALE_STATE: the step or its job's rule has changed; {CONFLICT, the reason}: the gate refuses its work
local History = require 'lib.history'
local Queue = require 'lib.queue'
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Status = require 'lib.status'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'
local Watches = require 'lib.watches'
local WorkGate = require 'stage5_ops.automation.open_work.scripts.gate'
local WorkRuns = require 'stage5_ops.automation.open_work.scripts.work_runs'

local task, delayed = unpack(KEYS, 8, 9)
-- The step's createdAt, unresolved, stepRound and stepWakes are given as the caller read them.
local id, created_at, phase, round, wakes = unpack(ARGV, 3, 7)
-- The outcome is 'run': an agent may get it; 'ready': it may be opened; a final status, with a reason and an error; or
-- when to look again: 'again' at once, 'soon' after RECHECK_MS, 'wait' after OPEN_AGAIN.
local outcome, reason, error_text = unpack(ARGV, 8, 10)
local new_fields = { unpack(ARGV, 11) } -- field, value, ...
local OPEN_AGAIN = 30000

-- Returns the answer if a step with this piece of work (JSON) must not run.
local function refusal_of(piece)
  local step = Status.read(id, task, nil, { 'job', 'jobParams', 'workflow', 'inLineSince' })
  local refusal = WorkGate.admit_step('task:' .. id, step.workflow, cjson.decode(piece))
  if refusal and refusal ~= 'STALE_STATE' and step.inLineSince then
    RunOrder.step_aside(step)
  end
  return refusal
end

local its_created_at, its_wakes, attempt, watches = hmget(task, 'createdAt', 'stepWakes', 'attempt', 'watches')
local was_woken = (its_wakes or '') ~= wakes
if its_created_at ~= created_at or not Steps.step_is(task, phase, round) or Status.final[outcome] and was_woken then
  return 'STALE_STATE'
end
redis.call('HDEL', task, 'waiting', 'waitingIds')
if new_fields[1] then
  redis.call('HSET', task, unpack(new_fields))
end
local piece = outcome == 'run' and hmget(task, 'piece')
local refusal = piece and refusal_of(piece)
if refusal then
  return refusal
elseif Status.final[outcome] then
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
  -- Its line may depend on its parameters, or it may have given up its turn to wait for another run.
  local takes_turns = outcome == 'run' and hmget(task, 'inLineSince')
  local is_behind = takes_turns and RunOrder.must_wait({ id = id, key = task }, 'task:' .. id)
  redis.call('RPUSH', task .. ':history',
    History.entry('resolve', 'PENDING', 'PENDING', attempt, is_behind and ',"inLineAgain":true' or ''))
  if watches then
    Watches.wake(id, task, watches)
  end
  if piece then
    -- From now on it is in progress, also while it waits for an approval or an agent.
    WorkRuns.begin('task:' .. id, piece)
  end
  if is_behind then
    Queue.check_later(id, Queue.RECHECK_MS)
  else
    Steps.go_on(id, task)
  end
end
return 'OK'
