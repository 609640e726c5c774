-- Decides what the end of a run, or a rollback, does to the record of its work: the newest run that began decides.
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Inputs = require 'stage5_ops.automation.open_work.scripts.inputs'
local Owing = require 'stage5_ops.automation.open_work.scripts.owing'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Renames = require 'stage5_ops.automation.open_work.scripts.renames'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

local MOST_MADE_UP = 200
local FROM_OUTSIDE = { TIMEOUT = true, AGENT_LOST = true, AGENT_STOPPED = true, FENCED = true }

-- Returns the id of a run that is a task, or those of a workflow's steps.
local function task_ids(name)
  local kind, id = string.match(name, '^(%l+):(.*)')
  local ids = { kind == 'task' and id or nil }
  for step in string.gmatch(kind == 'workflow' and Workflows.step_names(space .. name) or '', '%S+') do
    ids[#ids + 1] = id .. '.' .. step
  end
  return ids
end

-- Returns whether a task, one of its items or a task of its child run was ended from outside after it began.
local function was_interrupted(id, since)
  local task = space .. 'task:' .. id
  local status, reason, items, child = hmget(task, 'status', 'reason', 'itemsMade', 'child')
  if status ~= 'FAILED' and status ~= 'CANCELLED' then
    return false
  end
  local inner = child and task_ids('workflow:' .. child) or {}
  for number = 0, (items or 0) - 1 do
    inner[#inner + 1] = id .. '.' .. number
  end
  for _, inner_id in ipairs(inner) do
    if was_interrupted(inner_id, since) then
      return true
    end
  end
  local is_cancelled = status == 'CANCELLED' and not (child or items)
  return (is_cancelled or FROM_OUTSIDE[reason or '']) and Beginnings.began_since(task, since)
end

-- Returns how a run has got on that did not succeed: whether it `began`, `is_partial` or `is_interrupted`, and its `cause`.
local function review(name)
  local found, since = {}, hmget(space .. name, 'workSince') or ''
  for _, id in ipairs(task_ids(name)) do
    local task = space .. 'task:' .. id
    local status, cause, at, reason, code, when = hmget(task, 'status', 'cause', 'updatedAt', 'reason', 'exitCode', 'when')
    local is_work = (when or 'success') == 'success'
    found.began = found.began or Beginnings.began_since(task, since)
    found.is_partial = found.is_partial or status == 'SUCCESS' and is_work and not hmget(task, 'doneBy')
    found.is_interrupted = found.is_interrupted or is_work and was_interrupted(id, since)
    if status == 'FAILED' and cause ~= 'ok' and (not found.cause or at < found.cause.at) then
      found.cause = { taskId = id, at = at, reason = reason or nil, exitCode = tonumber(code or '') }
    end
  end
  return found
end

-- Returns whether an unfinished run has started a command, and is newer than the state of its record.
local function will_decide(name, record)
  local since, at_tick = hmget(space .. name, 'workSince', 'workTick')
  for _, id in ipairs(tonumber(at_tick or 0) > record.tick and task_ids(name) or {}) do
    if Beginnings.began_since(space .. 'task:' .. id, since or '') then
      return true
    end
  end
end

-- With `repair: last`, a success also ends the older failures of its schedule, and those with the same values.
local function make_up_for_older(success, piece, planned_at)
  local is_declared = hmget(Records.key_of(piece.job), 'because') == 'declared'
  for _, list in ipairs({ 'failed', 'paused', 'schedule-paused', 'undone' }) do
    for _, id in ipairs(redis.call('ZRANGE', Records.key_of(piece.job, 'list:' .. list), 0, MOST_MADE_UP - 1)) do
      local record = Records.read(piece.job, id)
      local is_alike = piece.schedule and record.schedule == piece.schedule or record.series == piece.series
      local is_older = record.tick < success.tick and record.plannedAt <= planned_at
      if is_alike and is_older and (is_declared or record.variant == piece.variant) then
        Records.decide(record, 'done')
        record.success, record.owed = success.success, nil
        Records.put(record)
      elseif is_alike and is_older and not record.period then
        record.state, record.supersededBy = 'superseded', success.success
        Records.put(record)
      end
    end
  end
end

local function record_success(record, run, piece, at_tick)
  local key = space .. run.run
  local planned_at = piece.plannedAt or Records.is_open(record) and record.plannedAt or Time.stamp
  local earlier = record.state == 'done' and not record.provisional and record.success
  local is_routine = piece.isOwed and piece.passes
  record.repeats = earlier and earlier.run ~= run.run and not is_routine and earlier or nil
  record.times = (record.times or 0) + ((record.success or {}).run == run.run and 0 or 1)
  Records.decide(record, 'done', math.max(at_tick, record.tick))
  record.provisional = hmget(key, 'workProvisional') and true or nil
  record.success, record.run, record.params = run, run, piece.params
  record.canRetry, record.cause, record.partlyDoneBy, record.pause, record.follower = nil, nil, nil, nil, nil
  if Records.mode_of(piece.job) == 'last' then
    record.owed = nil
    Records.put(record)
    return make_up_for_older(record, piece, planned_at)
  end
  Inputs.on_success(record, run.run)
  Records.put(record)
  Records.pass_to_followers(record, hmget(key, 'followers'))
end

-- The rule gets a new `once` only with its next update.
local function has_once(job, mode)
  local spec = hmget(Records.key_of(job), 'changedAt') and hmget(space .. 'job:' .. job, 'spec')
  return mode == 'once' or spec and decoded(spec).once
end

local function state_after_failure(record, status, how, mode)
  if has_once(record.job, mode) and how.began and (Records.MAY_BE_DONE[record.state] or how.is_interrupted) then
    return 'unknown'
  end
  -- A cancel takes nothing out of the list of failures.
  local stays_certain = Records.is_open(record) and (record.state == 'failed' or record.state == 'paused')
  return (status == 'FAILED' or stays_certain) and 'failed' or 'cancelled'
end

local function record_failure(record, run, piece, status, outer)
  local mode, how = Records.mode_of(piece.job), review(run.run)
  local was_done = Records.MAY_BE_DONE[record.state]
  if mode == 'last' then
    local is_repair = Records.is_open(record) and (hmget(space .. run.run, 'repair') or hmget(space .. run.run, 'rerunOf'))
    local may_count = hmget(Records.key_of(piece.job), 'because') == 'unclear'
    if not (status == 'FAILED' or may_count) or not (piece.isOwed or is_repair) then
      return
    end
    Owing.mark_owed(record, piece)
  elseif was_done and not how.began then
    return
  end
  local state = state_after_failure(record, status, how, mode)
  local keeps_run = outer and record.canRetry
  -- An older run that is still at work decides if this one has not begun.
  Records.decide(record, state, how.began and tonumber(hmget(space .. run.run, 'workTick')) or record.tick)
  record.owed = record.owed or was_done or state == 'unknown' or nil
  record.failures = (record.failures or 0) + (status == 'FAILED' and 1 or 0)
  record.partlyDoneBy = how.is_partial and mode ~= 'last' and run or record.partlyDoneBy
  record.pause = nil
  if not keeps_run then
    -- A retry of a step or a child run would continue the run around it.
    record.run, record.canRetry, record.cause, record.params = run, not outer or nil, how.cause, piece.params
  end
  Records.put(record)
end

-- Called once for each end of a run. `outer` is the workflow around a step or a child run.
local function record_end(name, piece, status, outer)
  local record, run = Records.read_or_new(piece), Records.run_named(name)
  local mode = Records.mode_of(piece.job)
  local at_tick = tonumber(hmget(space .. name, 'workTick'))
  local is_newest = at_tick > record.tick
  if record.owed and record.schedule and not (piece.isOwed or outer) then
    -- Its followers owe this day too.
    redis.call('HSET', space .. name, 'standsInFor', record.schedule, 'plannedAt', record.plannedAt)
  end
  if status ~= 'SUCCESS' then
    return is_newest and record_failure(record, run, piece, status, outer)
  elseif is_newest or record.state == 'closed' or record.doubtedAt then
    record_success(record, run, piece, at_tick)
  elseif mode == 'once' and not Records.MAY_BE_DONE[record.state] then
    -- A newer run has failed beside it.
    Records.decide(record, 'unknown')
    record.run, record.canRetry, record.owed = run, nil, true
    Records.put(record)
  end
end

-- Returns the record that is done by an ended run, if its days count. Its job or its keys may have changed since.
local function record_done_by(name, piece)
  local job = Renames.heir_of(piece.job)
  local ids = { piece.id }
  if piece.position and not Records.read(job, piece.id) then
    ids = redis.call('ZRANGEBYSCORE', Records.key_of(job, 'periods'), piece.position, piece.position)
  end
  for _, id in ipairs(Records.mode_of(job) ~= 'last' and ids or {}) do
    local record = Records.read(job, id)
    local is_done = record and (record.state == 'done' or record.state == 'outdated')
    if is_done and record.success.run == name then
      return record
    end
  end
end

-- Takes back the work that a run has done, with that of its items, its child run and its steps.
local function take_back(name, state)
  local text, items, child = hmget(space .. name, 'piece', 'itemsMade', 'child')
  local record = text and record_done_by(name, cjson.decode(text))
  if record then
    Records.decide(record, (state ~= 'unknown' or Records.mode_of(record.job) == 'once') and state or 'failed')
    record.owed = record.owed or state ~= 'cancelled' or nil
    Records.put(record)
  end
  for number = 0, (items or 0) - 1 do
    take_back(name .. '.' .. number, state)
  end
  for _, id in ipairs(string.find(name, '^workflow:') and task_ids(name) or {}) do
    take_back('task:' .. id, state)
  end
  return child and take_back('workflow:' .. child, state)
end

-- Called when a task with `undoes` ends. After a rollback the work is owed again. A clean-up only lets it run again.
local function record_rollback(task, workflow, undoes, status)
  if not Beginnings.ever_began(task.key) then
    return
  end
  local is_clean_up = hmget(task.key, 'when') == 'always'
  local state = is_clean_up and 'cancelled' or status == 'SUCCESS' and 'failed' or 'unknown'
  for step in string.gmatch(undoes, '%S+') do
    take_back('task:' .. workflow .. '.' .. step, state)
  end
end

return {
  task_ids = task_ids, review = review, will_decide = will_decide, record_end = record_end,
  record_rollback = record_rollback,
}
