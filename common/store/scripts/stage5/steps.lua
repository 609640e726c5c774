-- Tasks of workflows that a task-manager resolves (stage5_ops/automation/jobs/flows). Their field `step` says what to do.
-- No script gives a task to an agent while it has the field `unresolved`, which is one of:
--   values  its condition and its values are not known yet
--   ready   a server step has its values, and may wait for an approval or for its time
--   open    a server step has started. It stays PENDING until a task-manager ends it

-- Asks a task-manager to look at a step. This is only a hint: `promote` repeats it.
local function queue_step(id)
  if not redis.call('ZSCORE', space .. 'steps:due', id) then
    redis.call('ZADD', space .. 'steps:due', turn_of_step(id), id)
  end
  ring('bell:steps')
end

-- Reports that the work of a step has changed. An end that a task-manager has decided before is refused.
local function wake_step(id)
  local status, unresolved = unpack(fields(space .. 'task:' .. id, 'status', 'unresolved'), 1, 2)
  if status == 'PENDING' and unresolved then
    redis.call('HINCRBY', space .. 'task:' .. id, 'stepWakes', 1)
    queue_step(id)
  end
end

-- Takes the place of the queue for an unresolved PENDING task whose needs are met.
local function wait_for_server(id)
  queue_step(id)
  wait_in_turn(space .. 'queue:delayed', nil, nil, id, iso(now + repair_after(id, LOOK_AGAIN)))
end

-- Moves a PENDING task whose needs are met to what it waits for next: its values, its approval, or its start.
local function go_on(id, task)
  local unresolved, unapproved = unpack(fields(task, 'unresolved', 'unapproved'), 1, 2)
  if unapproved and unresolved ~= 'values' then
    await_approval(id, task)
  elseif unresolved then
    wait_for_server(id)
  else
    redis.call('ZREM', space .. 'queue:delayed', id)
    restart_deadline(space .. 'tasks:expiring', task, id)
    wait_in_turn(space .. 'queue:delayed', space .. 'queue:pending', space .. 'bell:pending', id, turn(task))
  end
end

-- Returns whether a step is in this phase, and was not retried since the caller read its `stepRound`.
local function step_is(task, phase, round)
  local found = fields(task, 'status', 'waitsFor', 'unresolved', 'stepRound')
  return found[1] == 'PENDING' and not found[2] and found[3] == phase and tonumber(found[4] or 0) == tonumber(round)
end

-- Ends an unresolved PENDING task. `reason` and `error_text` may be ''; more fields and values may follow.
local function end_step(id, task, status, reason, error_text, ...)
  local attempt, watches = unpack(fields(task, 'attempt', 'watches'), 1, 2)
  redis.call('ZREM', space .. 'queue:pending', id)
  redis.call('ZREM', space .. 'queue:delayed', id)
  redis.call('HDEL', task, 'unresolved', 'waiting', 'waitingIds')
  move(id, task, 'PENDING', status, 'reason', reason, 'error', error_text, 'finishedAt', stamp, ...)
  redis.call('RPUSH', task .. ':history', entry('resolve', 'PENDING', status, attempt,
    reason ~= '' and ',"reason":"' .. reason .. '","because":' .. cjson.encode(error_text) or ''))
  settle(task, id, status)
  pass_room_on(id)
  if watches then
    wake(id, task, watches, true)
  end
end

-- Called when a task is retried. Returns whether it is a step, which is then resolved again.
local function resolve_again(task)
  withdraw_step_warning(task)
  if redis.call('HEXISTS', task, 'step') == 1 then
    redis.call('HSET', task, 'unresolved', 'values')
    redis.call('HINCRBY', task, 'stepRound', 1)
    return true
  end
end

-- Requests the end of an open step, and returns the answer of `cancel`. The step ends when its work has stopped.
local function cancel_step(id, task)
  local attempt, requested, watches = unpack(fields(task, 'attempt', 'cancelRequested', 'watches'), 1, 3)
  wake_step(id)
  if requested == '1' then
    return 'SAME'
  end
  redis.call('HSET', task, 'cancelRequested', 1, 'updatedAt', stamp)
  redis.call('RPUSH', task .. ':history', entry('cancel', 'PENDING', 'PENDING', attempt, ''))
  if watches then
    wake(id, task, watches)
  end
  return 'REQUESTED'
end

-- Returns whether a cancel is on its way to this task, from a step around it. Task-managers pass a cancel inwards, one
-- child run at a time. It does not reach a step with `when: always`, or anything inside such a step.
-- A script that changes nothing can pass a table `known`, which keeps the answers for the steps around tasks.
local function cancel_comes(id, known)
  local nesting = nesting_of(id)
  if not nesting then
    return false
  end
  local step, when = unpack(fields(space .. 'task:' .. id, 'itemOf', 'when'), 1, 2)
  local outer = step or when ~= 'always' and nesting.parent
  known = known or {}
  if outer and known[outer] == nil then
    local phase, cancelled = unpack(fields(space .. 'task:' .. outer, 'unresolved', 'cancelRequested'), 1, 2)
    known[outer] = phase == 'open' and (cancelled == '1' or cancel_comes(outer, known))
  end
  return outer and known[outer] or false
end

-- Returns `cancel_comes` for a task that was taken from a queue, and then sets the task aside. With the task's `ancestry`
-- as `path`, the cancel of an ancestor counts too.
local function leave_to_cancel(id, path)
  return (cancel_comes(id) or path and family_cancel_comes(path))
    and redis.call('ZADD', space .. 'queue:delayed', now + repair_after(id, LOOK_AGAIN), id)
end

-- Returns the bytes of a step or an item with its values, which can have megabytes; 0 for any other task.
local function size_with_values(hash)
  local size, has_values = 0, false
  for at = 1, #hash, 2 do
    size, has_values = size + #hash[at + 1], has_values or hash[at] == 'step' or hash[at] == 'itemOf'
    size = size + (hash[at] == 'sharedBytes' and tonumber(hash[at + 1]) or 0)
  end
  return has_values and size or 0
end
