-- Opens work when a scheduled run fails, and marks it as done in the script that stores a success
-- (stage5_ops/automation/open_work). A run's `name` is its key without the namespace. Its field `work` has the id of its
-- work, and `workSince` the time of its last retry. The field `tracked` marks the tasks of such runs that have no job.
local Ends = require 'stage5.ends'
local Status = require 'lib.status'
local Time = require 'lib.time'
local WorkIds = require 'stage5.work_ids'
local WorkRecords = require 'stage5.work_records'
local Workflows = require 'lib.workflows'

local LAST_RUNS = 50
local FIELDS = { 'job', 'jobParams', 'jobNumber', 'jobStartedBy', 'createdAt', 'startedAt', 'work', 'workSince', 'workflow',
  'parent', 'machine', 'group', 'itemOf', 'unresolved', 'tracked', 'status', 'agent', 'repair' }
local unfinished = space .. 'works:unfinished'

-- Returns a run with FIELDS and its `owner`; nil unless it does the whole work of a job or schedule that exists.
local function read_run(name)
  local run = Status.read(name, space .. name, nil, FIELDS)
  local is_part = run.machine or run.group and not run.itemOf
    or run.workflow and (not run.job or hmget(space .. 'workflow:' .. run.workflow, 'job') == run.job)
  local owner = run.job or run.tracked and WorkIds.schedule_and_time(name)
  -- A step with `forEach` succeeds without an agent. Its items are the runs.
  local only_groups = run.workflow and run.status == 'SUCCESS' and (run.agent or '') == ''
  local is_archived = run.job and not run.jobParams
  if is_part or only_groups or is_archived or not owner then
    return nil
  end
  run.name = name
  run.number = tonumber(run.jobNumber or 0)
  run.owner = { id = owner, kind = run.job and 'job' or 'schedule' }
  return redis.call('EXISTS', space .. run.owner.kind .. ':' .. owner) == 1 and run or nil
end

local function work_of(run)
  return run.work or WorkIds.id_of(run.owner, run.jobParams, WorkIds.scheduled_at(run.name))
end

local function entry_of(run)
  return run.owner.id .. ' ' .. run.work .. ' ' .. run.name
end

local function task_ids(name)
  local kind, id = string.match(name, '^(%l+):(.*)')
  local ids = { kind == 'task' and id or nil }
  for step in string.gmatch(kind == 'workflow' and Workflows.step_names(space .. name) or '', '%S+') do
    ids[#ids + 1] = id .. '.' .. step
  end
  return ids
end

-- Returns the status of a run that has ended, 'GONE' if some of its tasks have left Redis, else a false value.
-- Writes nothing.
local function end_of(name)
  local workflow = string.match(name, '^workflow:(.*)')
  if not workflow then
    local status = hmget(space .. name, 'status')
    return Status.final[status] and status
  end
  local status = Ends.read_end(workflow)
  if status ~= 'SUCCESS' then
    return status
  end
  local ids = task_ids(name)
  for _, id in ipairs(ids) do
    if not hmget(space .. 'task:' .. id, 'status') then
      return 'GONE'
    end
  end
  return ids[1] and status or 'GONE'
end

local function success_of(run)
  local began = run.workSince or run.createdAt
  return { run = run.name, number = run.number, began = (run.startedAt or '') > began and run.startedAt or began }
end

-- Returns whether a success makes up for a failed run. Work without a date is due again with each run.
local function makes_up(id, success, failed)
  return WorkIds.is_dated(id) or not failed or success.began > failed.createdAt
    or success.began == failed.createdAt and success.number >= failed.number
end

-- Returns those of a job's last runs that an earlier release has created.
local untracked = {}
local function untracked_runs(job)
  if not untracked[job] then
    untracked[job] = {}
    for _, name in ipairs(redis.call('ZRANGE', space .. 'job:' .. job .. ':runs', -LAST_RUNS, -1)) do
      local run = not hmget(space .. name, 'work') and read_run(name)
      if run and not run.unresolved then
        run.work = work_of(run)
        table.insert(untracked[job], run)
      end
    end
  end
  return untracked[job]
end

-- Returns the runs of this work whose end is not recorded. A process of an earlier release may have ended them,
-- or retried the run of the `open` record.
local function unrecorded_runs(job, id, open)
  local prefix = job .. ' ' .. id
  local runs = { open and open.run and read_run(open.run) }
  local entries = redis.call('ZRANGEBYLEX', unfinished, '[' .. prefix, '(' .. prefix .. '!', 'LIMIT', 0, LAST_RUNS)
  for _, entry in ipairs(entries) do
    runs[#runs + 1] = read_run(string.match(entry, '%S+$'))
  end
  for _, run in ipairs(untracked_runs(job)) do
    runs[#runs + 1] = run.work == id and run or nil
  end
  return runs
end

-- Returns what is known of some work, and writes nothing: its record if it is `open`, the run that has `done` it, one
-- that is `running`, and who has `closed` it. With `failed`, which has `createdAt` and `number`, the answer is for that run.
local function state(job, id, failed)
  local open, done = WorkRecords.read(job, 'open', id), WorkRecords.read(job, 'done', id)
  local found = {}
  for _, run in ipairs(unrecorded_runs(job, id, open)) do
    local status = end_of(run.name)
    if not status then
      -- A retried run must not hide another run of its work.
      if not (found.running and failed and failed.run == run.name) then
        found.running = { run = run.name, number = run.number }
      end
    elseif status == 'SUCCESS' and not (done and done.began > success_of(run).began) then
      done = success_of(run)
    end
  end
  found.done = done and makes_up(id, done, failed or open) and done or nil
  found.open = not (done and makes_up(id, done, open)) and open or nil
  local closed = WorkRecords.read(job, 'closed', id)
  local is_reopened = open and (not failed or WorkIds.is_dated(id) or open.createdAt == failed.createdAt)
  found.closed = closed and not is_reopened and (not failed or closed.at >= failed.createdAt) and closed or nil
  return found
end

local function record_success(run)
  local job, success = run.owner.id, success_of(run)
  local done, open = WorkRecords.read(job, 'done', run.work), WorkRecords.read(job, 'open', run.work)
  if not done or done.began <= success.began then
    WorkRecords.put_settled(job, 'done', run.work, success)
  end
  if open and (open.run == run.name or makes_up(run.work, success, open)) then
    WorkRecords.remove_open(job, run.work)
  end
end

-- Returns the task of a run that failed first.
local function cause_of(run)
  local first
  for _, id in ipairs(task_ids(run.name)) do
    local status, cause, at, reason, code =
      hmget(space .. 'task:' .. id, 'status', 'cause', 'updatedAt', 'reason', 'exitCode')
    if status == 'FAILED' and cause ~= 'ok' and (not first or at < first.at) then
      first = { taskId = id, at = at, reason = reason or nil, exitCode = tonumber(code or '') }
    end
  end
  return first
end

-- Notes an ended workflow that has done some steps of another run's open day. A repair would repeat those steps.
local function record_done_steps(run)
  local open = WorkIds.is_dated(run.work) and WorkRecords.read(run.owner.id, 'open', run.work)
  for _, id in ipairs(open and open.run ~= run.name and task_ids(run.name) or {}) do
    local status, when = hmget(space .. 'task:' .. id, 'status', 'when')
    if status == 'SUCCESS' and (when or 'success') == 'success' then
      open.partlyDoneBy = run.owner.id .. '#' .. run.number
      return WorkRecords.put_open(run.owner.id, run.work, open)
    end
  end
end

-- A step or a child run opens nothing, because the run around it does.
local function record_failure(run)
  local job = run.owner.id
  local schedule = not run.job and job or string.match(run.jobStartedBy or '', '^schedule:(.+)')
  if not schedule and (run.repair or hmget(run.key, 'rerunOf')) then
    -- It takes the place of the failed run, whose retry would repeat the steps that this one has done or waived.
    schedule = (WorkRecords.read(job, 'open', run.work) or {}).schedule
  end
  if not schedule or run.workflow or run.parent or state(job, run.work, run).done then
    return
  end
  local open = WorkRecords.read(job, 'open', run.work) or { since = Time.stamp, failures = 0, createdAt = '' }
  open.failures = open.failures + 1
  if not open.run or run.createdAt >= open.createdAt then
    open = { since = open.since, failures = open.failures, kind = run.owner.kind, schedule = schedule, run = run.name,
      number = run.number, createdAt = run.createdAt, params = run.jobParams, failedAt = Time.stamp, cause = cause_of(run),
      plannedAt = WorkIds.planned_at(run.name) or run.createdAt, partlyDoneBy = open.partlyDoneBy }
  end
  WorkRecords.put_open(job, run.work, open)
end

-- Work that a pause has left out has no run. If its first one is cancelled, the next repair has to retry that.
local function record_cancel(run)
  local open = WorkRecords.read(run.owner.id, 'open', run.work)
  if open and not open.run and (run.repair or WorkIds.schedule_and_time(run.name)) then
    open.run = run.name
    open.number = run.number
    open.createdAt = run.createdAt
    open.failedAt = Time.stamp
    WorkRecords.put_open(run.owner.id, run.work, open)
  end
end

-- Lists a run as unfinished. A step can get its parameters late, and other ones after a retry.
local function track(run)
  if run.workflow and run.work then
    redis.call('ZREM', unfinished, entry_of(run))
    run.work = nil
  end
  WorkIds.keep_rules(run.owner)
  run.work = work_of(run)
  redis.call('HSET', run.key, 'work', run.work)
  redis.call('ZADD', unfinished, 0, entry_of(run))
end

-- Records the end of a run, once.
local function finish(name, status)
  local run = read_run(name)
  if run and not run.work then
    track(run)
  end
  if not run or redis.call('ZREM', unfinished, entry_of(run)) == 0 then
    return
  elseif status == 'SUCCESS' then
    record_success(run)
  elseif status == 'FAILED' then
    record_failure(run)
  elseif status == 'CANCELLED' then
    record_cancel(run)
  end
  if status ~= 'SUCCESS' then
    record_done_steps(run)
  end
end

-- Returns whether it is a run with work of its own.
local function begin(name)
  local run = read_run(name)
  if run and not run.unresolved then
    track(run)
  end
  return run ~= nil
end

-- Makes the end of a task call `on_end`.
local function watch(task)
  redis.call('HSET', task.key, 'linked', 1, unpack(task.job and {} or { 'tracked', 1 }))
end

local function on_create(task)
  watch(task)
  begin('task:' .. task.id)
end

local function on_create_workflow(workflow)
  if not workflow.job then
    redis.call('HSET', workflow.key, 'tracked', 1)
  end
  begin('workflow:' .. workflow.id)
end

local function on_start(task)
  if hmget(task.key, 'step') or not hmget(task.key, 'work') then
    on_create(task)
  end
end

local function on_retry(task)
  for _, name in ipairs({ 'task:' .. task.id, task.workflow and 'workflow:' .. task.workflow or nil }) do
    if begin(name) then
      watch(task)
      redis.call('HSET', space .. name, 'workSince', Time.stamp)
    end
  end
end

local function on_end(task, status)
  finish('task:' .. task.id, status)
  local workflow = hmget(task.key, 'workflow')
  local whole = workflow and Ends.workflow_end(workflow)
  if whole then
    finish('workflow:' .. workflow, whole)
  end
end

-- Checks an entry of works:unfinished. A process of an earlier release may have ended its run, or its job may be gone.
local function check_entry(entry)
  local run = read_run(string.match(entry, '%S+$'))
  local status = run and end_of(run.name)
  if status then
    finish(run.name, status)
  end
  if status or not run then
    redis.call('ZREM', unfinished, entry)
  end
end

-- Records the successes of a job that processes of an earlier release have both started and ended.
local function check_job(job)
  local names = {}
  for _, run in ipairs(untracked_runs(job)) do
    names[#names + 1] = run.name
  end
  for _, id in ipairs(redis.call('ZRANGE', space .. 'work:' .. job .. ':open', -LAST_RUNS, -1)) do
    names[#names + 1] = (WorkRecords.read(job, 'open', id) or {}).run
  end
  for _, name in ipairs(names) do
    if end_of(name) == 'SUCCESS' and begin(name) then
      finish(name, 'SUCCESS')
    end
  end
end

return {
  state = state, watch = watch, on_create = on_create, on_create_workflow = on_create_workflow, on_start = on_start,
  on_retry = on_retry, on_end = on_end, check_entry = check_entry, check_job = check_job,
}
