-- Tasks of workflows that a task-manager resolves (stage5_ops/automation/jobs/flows). Their field `step` says what to do.
-- No script gives a task to an agent while it has the field `unresolved`, which is one of:
--   values  its condition and its values are not known yet
--   ready   a server step has its values, and may wait for an approval or for its time
--   open    a server step has started. It stays PENDING until a task-manager ends it
local Approvals = require 'stage5_ops.automation.approvals.scripts.approvals'
local Budget = require 'stage5_ops.automation.jobs.flows.scripts.budget'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Lanes = require 'stage5_ops.base.store.scripts.lanes'
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local Queue = require 'lib.queue'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'
local Watches = require 'lib.watches'

-- Returns the score with which a step joins steps:due: one round after the last due step of its run, or else in the
-- present round. A round counts as 2 ms from the time when the queue was last empty. In each round, only 16 runs of a
-- project join, so that its many small runs delay no other project.
local function turn_of_step(id)
  local due, nesting = space .. 'steps:due', Nesting.nesting_of(id)
  local last = nesting and hmget(nesting.key, 'lastDue')
  local own = last and redis.call('ZSCORE', due, last)
  if nesting then
    redis.call('HSET', nesting.key, 'lastDue', id)
  end
  if own then
    return own + 2
  end
  local _, first_turn = unpack(redis.call('ZRANGE', due, 0, 0, 'WITHSCORES'))
  local turn, project = (first_turn or Time.now) + 1, Quotas.project_of_task(id)
  if project then
    local before, at = string.match(hmget(space .. 'steps:turns', project) or '', '^(%S+) (%d+%.%d+)$')
    if before and tonumber(redis.call('ZSCORE', due, before) or -1) == tonumber(at) then
      turn = math.max(turn, at + 2 / 16)
    end
    redis.call('HSET', space .. 'steps:turns', project, string.format('%s %.3f', id, turn))
  end
  return turn
end

-- Asks a task-manager to look at a step. This is only a hint: `promote` repeats it.
local function queue_step(id)
  if not redis.call('ZSCORE', space .. 'steps:due', id) then
    redis.call('ZADD', space .. 'steps:due', turn_of_step(id), id)
  end
  Queue.send_wakeup('bell:steps')
end

-- Reports that the work of a step has changed. An end that a task-manager has decided before is refused.
local function wake_step(id)
  local status, unresolved = hmget(space .. 'task:' .. id, 'status', 'unresolved')
  if status == 'PENDING' and unresolved then
    redis.call('HINCRBY', space .. 'task:' .. id, 'stepWakes', 1)
    queue_step(id)
  end
end

-- Called instead of queueing an unresolved PENDING task whose needs are met.
local function wait_for_server(id)
  queue_step(id)
  Queue.enqueue(space .. 'queue:delayed', nil, nil, id, Time.iso(Time.now + Lanes.repair_after(id, Queue.RECHECK_MS)))
end

-- Moves a PENDING task whose needs are met to what it waits for next: its values, its approval, or its start.
local function go_on(id, task)
  local unresolved, unapproved = hmget(task, 'unresolved', 'unapproved')
  if unapproved and unresolved ~= 'values' then
    Approvals.await_approval(id, task)
  elseif unresolved then
    wait_for_server(id)
  else
    redis.call('ZREM', space .. 'queue:delayed', id)
    Deadlines.restart_deadline(space .. 'tasks:expiring', task, id)
    Queue.enqueue(space .. 'queue:delayed', space .. 'queue:pending', space .. 'bell:pending', id,
      Queue.due_and_priority(task))
  end
end

-- Returns whether a step is in this phase, and was not retried since the caller read its `stepRound`.
local function step_is(task, phase, round)
  local status, waits, its_phase, its_round = hmget(task, 'status', 'waitsFor', 'unresolved', 'stepRound')
  return status == 'PENDING' and not waits and its_phase == phase and tonumber(its_round or 0) == tonumber(round)
end

-- Ends an unresolved PENDING task. `reason` and `error_text` may be ''; more fields and values may follow.
local function end_step(id, task, status, reason, error_text, ...)
  local attempt, watches = hmget(task, 'attempt', 'watches')
  redis.call('ZREM', space .. 'queue:pending', id)
  redis.call('ZREM', space .. 'queue:delayed', id)
  redis.call('HDEL', task, 'unresolved', 'waiting', 'waitingIds')
  Status.move(id, task, 'PENDING', status, 'reason', reason, 'error', error_text, 'finishedAt', Time.stamp, ...)
  redis.call('RPUSH', task .. ':history', History.entry('resolve', 'PENDING', status, attempt,
    reason ~= '' and ',"reason":"' .. reason .. '","because":' .. cjson.encode(error_text) or ''))
  Ending.release_and_notify(task, id, status)
  Budget.pass_room_on(id)
  if watches then
    Watches.wake(id, task, watches, true)
  end
end

-- Called when a task is retried. Returns whether it is a step, which is then resolved again.
local function resolve_again(task)
  Warnings.withdraw_step_warning(task)
  if redis.call('HEXISTS', task, 'step') == 1 then
    redis.call('HSET', task, 'unresolved', 'values')
    redis.call('HINCRBY', task, 'stepRound', 1)
    redis.call('HDEL', task, 'doneBy')
    return true
  end
end

-- Requests the end of an open step, and returns the answer of `cancel`. The step ends when its work has stopped.
local function cancel_step(id, task)
  local attempt, requested, watches = hmget(task, 'attempt', 'cancelRequested', 'watches')
  wake_step(id)
  if requested == '1' then
    return 'SAME'
  end
  redis.call('HSET', task, 'cancelRequested', 1, 'updatedAt', Time.stamp)
  redis.call('RPUSH', task .. ':history', History.entry('cancel', 'PENDING', 'PENDING', attempt, ''))
  if watches then
    Watches.wake(id, task, watches)
  end
  return 'REQUESTED'
end

return {
  queue_step = queue_step, wake_step = wake_step, wait_for_server = wait_for_server, go_on = go_on, step_is = step_is,
  end_step = end_step, resolve_again = resolve_again, cancel_step = cancel_step,
}
