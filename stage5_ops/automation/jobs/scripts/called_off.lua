-- A run that never got its turn runs nothing. It is called off if its work fails or is cancelled while it waits in line
-- (run_order.lua), so that only alarms and clean-ups are left. Its field `endedInLine` names the first such task.
local Queue = require 'lib.queue'
local Workflows = require 'lib.workflows'

local function is_work(task)
  return (hmget(task, 'when') or 'success') == 'success'
end

local function has_ended_well(task)
  local status, cause = hmget(task, 'status', 'cause')
  return status == 'SUCCESS' or string.match(cause or '', '^%l+') == 'ok'
end

-- Returns whether a step would start if its run got the turn.
local function could_start(task)
  local status, needs = hmget(task, 'status', 'needs')
  if status ~= 'PENDING' or not is_work(task) then
    return false
  end
  for id in string.gmatch(needs or '', '"([^"]+)"') do
    if not has_ended_well(space .. 'task:' .. id) then
      return false
    end
  end
  return true
end

-- A thousand tasks of a run may ask, so this keeps the step that was found for each run, or false.
local work_of = {}
local function has_work(run)
  if work_of[run] == false or work_of[run] and could_start(work_of[run]) then
    return work_of[run]
  end
  work_of[run] = false
  for name in string.gmatch(Workflows.step_names(space .. 'workflow:' .. run), '%S+') do
    local task = space .. 'task:' .. run .. '.' .. name
    work_of[run] = work_of[run] or could_start(task) and task
  end
  return work_of[run]
end

-- If a waiting run is called off, returns the causes for which `judge` skips its steps.
local function causes_of(run)
  local first, cancelled, refused = hmget(space .. 'workflow:' .. run, 'endedInLine', 'cancelled', 'refused')
  if refused or (first or cancelled) and not has_work(run) then
    local has_failed = refused or first and hmget(space .. 'task:' .. first, 'status') == 'FAILED'
    return { [has_failed and 'failure' or 'cancel'] = refused or first or run, why = 'its run never got its turn' }
  end
end

local function wake(run)
  for name in string.gmatch(Workflows.step_names(space .. 'workflow:' .. run), '%S+') do
    local status, waits_for = hmget(space .. 'task:' .. run .. '.' .. name, 'status', 'waitsFor')
    if status == 'PENDING' and waits_for == '' then
      Queue.check_now(run .. '.' .. name)
    end
  end
  Queue.send_wakeup('bell:needs')
end

-- Called when a step of a waiting run ends.
local function on_end(task, run)
  local is_lost_work = is_work(task.key) and not has_ended_well(task.key)
  if is_lost_work and redis.call('HSETNX', space .. 'workflow:' .. run, 'endedInLine', task.id) == 1 then
    wake(run)
  end
end

-- Calls a waiting run off because of this task, even if it has other work.
local function refuse(run, id)
  redis.call('HSET', space .. 'workflow:' .. run, 'refused', id)
  wake(run)
end

-- Called with a new or retried task. A run does not spend its first turn on a retry in which no work can start.
local function reset(run, task)
  local key = space .. 'workflow:' .. run
  local first, refused, had_turn = hmget(key, 'endedInLine', 'refused', 'firstTurnAt')
  if not (first or refused) then
    return
  elseif could_start(task.key) then
    work_of[run] = task.key
  end
  if had_turn or task.attempt ~= '0' or has_work(run) then
    redis.call('HDEL', key, 'endedInLine', 'refused')
  end
end

return { causes_of = causes_of, on_end = on_end, refuse = refuse, reset = reset }
