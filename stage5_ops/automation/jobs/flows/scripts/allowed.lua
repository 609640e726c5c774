-- Steps with `allowFailure`. An allowed failure is a FAILED task with the `cause` "ok": for its workflow and for the
-- tasks that need it, it counts like a step that was skipped although nothing had failed.
local Warnings = require 'stage5_ops.base.store.scripts.warnings'
local Workflows = require 'lib.workflows'

-- Returns whether an ended task, or anything inside it, was cancelled or has ended without its approval.
local function was_called_off(id)
  local status, cause, cancelled, approval, in_child, made =
    hmget(space .. 'task:' .. id, 'status', 'cause', 'cancelRequested', 'approval', 'calledOff', 'itemsMade')
  if status ~= 'FAILED' or cause then
    return status == 'CANCELLED' and string.match(cause or 'cancel', '^%l*') == 'cancel'
  elseif in_child or cancelled == '1' or approval and decoded(approval).state ~= 'approved' then
    return true
  end
  for number = 0, tonumber(made or 0) - 1 do
    if was_called_off(id .. '.' .. number) then
      return true
    end
  end
end

-- Called when a child run has failed. Notes `was_called_off` in its step, because the run may leave Redis before that ends.
local function note_called_off(run, step)
  if hmget(step, 'unresolved') ~= 'open' then
    return
  end
  redis.call('HDEL', step, 'calledOff')
  local workflow = hmget(run, 'workflowId')
  for name in string.gmatch(Workflows.step_names(run), '%S+') do
    if was_called_off(workflow .. '.' .. name) then
      return redis.call('HSET', step, 'calledOff', 1)
    end
  end
end

-- Called when a task with `allowFailure` has become FAILED. The step of an item gives the warning for it.
local function allow_failure(task, id)
  if was_called_off(id) then
    return
  end
  redis.call('HSET', task, 'cause', 'ok')
  local workflow, title, step = hmget(task, 'workflow', 'title', 'itemOf')
  if not step then
    local name = string.sub(id, #workflow + 2)
    name = title and string.match(name, '^[^.]*') .. ' (' .. title .. ')' or name
    redis.call('HSET', task, 'runWarning',
      '{"kind":"allowed-failure","step":' .. cjson.encode(name) .. ',"message":' .. cjson.encode(name .. ' failed') .. '}\n')
    Warnings.warn_of_step(task)
  end
end

return { note_called_off = note_called_off, allow_failure = allow_failure }
