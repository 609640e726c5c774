-- Opens work when a scheduled run fails or is cancelled, and marks it as done in the script that stores a success
-- (stage5_ops/automation/open_work). A run's `name` is its key without the namespace. Its field `work` has the id of its
-- work, and `workSince` the time of its last retry. The field `tracked` marks the tasks of such runs that have no job.
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local Status = require 'lib.status'
local Time = require 'lib.time'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'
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
  local is_done_by_other = run.workflow and hmget(run.key, 'doneBy')
  local is_archived = run.job and not run.jobParams
  if is_part or only_groups or is_done_by_other or is_archived or not owner then
    return nil
  end
  run.name = name
  run.number = tonumber(run.jobNumber or 0)
  run.owner = { id = owner, kind = run.job and 'job' or 'schedule' }
  return redis.call('EXISTS', space .. run.owner.kind .. ':' .. owner) == 1 and run or nil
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

-- Returns what the record of a run's work has in each state.
local function record_of(run)
  local record = WorkIds.origin_of(run.name)
  record.run = run.name
  record.number = run.number
  record.params = run.jobParams
  record.plannedAt = record.plannedAt or run.createdAt
  return record
end

-- Returns whether the schedule that has caused a run had 'one' time for its day, or 'several'; nil if that is not known.
-- The scheduled run has that field for its steps and followers too.
local function times_of_day(run, record)
  if not record.schedule or string.sub(run.work or 'd', 1, 1) ~= 'd' then
    return nil
  end
  local scheduled = record.schedule .. '.' .. string.gsub(string.sub(record.plannedAt, 1, 19), '[-:]', '') .. 'Z'
  return hmget(space .. 'workflow:' .. (run.workflow or scheduled), 'timesOfDay')
    or hmget(space .. 'task:' .. scheduled, 'timesOfDay') or nil
end

local function success_of(run)
  local success = record_of(run)
  local began = run.workSince or run.createdAt
  success.timesOfDay = times_of_day(run, success)
  success.standsInFor = WorkIds.stands_in_for(run.name)
  success.began = (run.startedAt or '') > began and run.startedAt or began
  return success
end

-- Returns a record of an earlier release with the origin of its run.
local function with_origin(record)
  if record and record.run and record.isDue == nil then
    for name, value in pairs(WorkIds.origin_of(record.run)) do
      record[name] = record[name] or value
    end
  end
  return record
end

-- Returns whether a success makes up for a failed run of the same work. An earlier one does if the work `counts` by
-- itself, unless their schedule has asked for it again since, like an hourly one with `day: today`.
local function makes_up(counts, success, failed)
  if not failed or success.began > failed.createdAt then
    return true
  elseif success.isDue and failed.isDue and success.schedule == failed.schedule and success.plannedAt < failed.plannedAt then
    return false
  end
  return counts or success.began == failed.createdAt and success.number >= (failed.number or 0)
end

-- Returns a newer success with other values, which makes up for open work if only the last run counts. It comes from
-- the same schedule, or else from a person who has changed only the values that change anyway.
-- Also returns whether that is doubtful: the job does not declare `repair`, and the success may be other work.
local function newer_success(owner, rules, id, open)
  local doubtful
  -- A day stays open if its job merely loses its date. Only `repair: last` gives it up.
  local was_a_day = string.sub(id, 1, 1) == 'd' and rules.because ~= 'declared'
  for _, success in ipairs(rules.repair == 'last' and not was_a_day and WorkRecords.last_successes(owner.id) or {}) do
    with_origin(success)
    local is_alike = success.schedule == open.schedule or not success.schedule and success.params
      and WorkIds.series_of(rules, success.params) == WorkIds.series_of(rules, open.params)
    if is_alike and (success.plannedAt or success.began) > open.plannedAt and success.began > open.createdAt then
      local is_other_date = rules.because ~= 'declared' and WorkRules.dates_differ(owner, success.params, open.params)
      if rules.because ~= 'unclear' and not is_other_date then
        return success, false
      end
      doubtful = doubtful or success
    end
  end
  return doubtful, true
end

-- Returns those of a job's last runs that an earlier release has created.
local untracked = {}
local function untracked_runs(job)
  if not untracked[job] then
    untracked[job] = {}
    for _, name in ipairs(redis.call('ZRANGE', space .. 'job:' .. job .. ':runs', -LAST_RUNS, -1)) do
      local run = not hmget(space .. name, 'work') and read_run(name)
      if run and not run.unresolved then
        run.work = WorkIds.of_run(run.owner, run.name, run.jobParams)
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
-- that is `running`, who has `closed` it, and whether it `counts` by itself. If its job leaves that unclear, it
-- `may_count`. Then, or if its date is another one, a newer success has only `superseded` it.
-- With `failed`, which has `run`, `createdAt` and `number`, the answer is for that run.
local function state(job, id, failed, kind)
  local open, done = with_origin(WorkRecords.read(job, 'open', id)), with_origin(WorkRecords.read(job, 'done', id))
  kind = kind or open and open.kind
  local owner = kind and { id = job, kind = kind } or WorkRules.owner_named(job)
  local rules = WorkRules.read(owner)
  local found = { counts = WorkIds.counts(rules, id), may_count = rules.because == 'unclear', once = rules.once ~= nil }
  for _, run in ipairs(unrecorded_runs(job, id, open)) do
    local status = end_of(run.name)
    if not status then
      -- A retried run must not hide another run of its work.
      if not (found.running and failed and failed.run == run.name) then
        found.running = { run = run.name, number = run.number }
      end
    elseif status == 'SUCCESS' and not (done and done.began >= success_of(run).began) then
      done = success_of(run)
    end
  end
  found.open = not (done and makes_up(found.counts, done, open)) and open or nil
  local newer, is_doubtful
  if found.open then
    newer, is_doubtful = newer_success(owner, rules, id, open)
  end
  if newer and is_doubtful then
    found.superseded = newer
  elseif newer then
    newer.otherWork = true
    done = newer
    found.open = nil
  end
  -- The record of a failed run still has its origin when the run has been archived.
  local asked = (not failed or open and open.run == failed.run) and open or with_origin(failed)
  found.done = done and makes_up(found.counts, done, asked) and done or nil
  local closed = WorkRecords.read(job, 'closed', id)
  local is_reopened = open and (not failed or found.counts or open.createdAt == failed.createdAt)
  found.closed = closed and not is_reopened and (not failed or closed.at >= failed.createdAt) and closed or nil
  return found
end

local function state_of_run(run)
  return state(run.owner.id, run.work, { run = run.name, createdAt = run.createdAt, number = run.number }, run.owner.kind)
end

-- Removes the oldest records of a `list` whose work is done, by a newer run or under an earlier release.
local function sweep(job, list)
  for _, id in ipairs(redis.call('ZRANGE', space .. 'work:' .. job .. ':' .. list, 0, LAST_RUNS - 1)) do
    local done = state(job, id).done
    if done then
      WorkRecords.remove_open(job, id)
      WorkRecords.put_settled(job, 'done', id, done)
    end
  end
end

-- Returns the earlier success whose work a run has done a second time; nil if there is none. A schedule that asks for
-- the same work at another time, like an hourly one with `day: today`, repeats nothing. A daily one does so only
-- after a change, and that is a repeat.
local function repeated_run(done, success)
  local is_next_time = success.schedule and success.schedule == done.schedule and success.plannedAt ~= done.plannedAt
    and not (success.standsInFor or done.standsInFor)
    and (success.timesOfDay ~= 'one' or done.timesOfDay == 'several')
  if done.run == success.run or is_next_time then
    return done.repeats
  end
  local earlier = done.began > success.began and success or done
  return { run = earlier.run, number = earlier.number }
end

local function record_success(run)
  local job, rules = run.owner.id, WorkRules.read(run.owner)
  local done, open = WorkRecords.read(job, 'done', run.work), with_origin(WorkRecords.read(job, 'open', run.work))
  if open and (open.run == run.name or makes_up(WorkIds.counts(rules, run.work), success_of(run), open)) then
    WorkRecords.remove_open(job, run.work)
    LeftOut.note_unstarted_followers(job, open, hmget(run.key, 'followers') or '')
    if not (WorkIds.origin_of(run.name).schedule or run.workflow) then
      -- Its followers owe this day too.
      redis.call('HSET', run.key, 'standsInFor', open.schedule, 'plannedAt', open.plannedAt)
    end
  end
  local success = success_of(run)
  local newest = done and done.began > success.began and done or success
  newest.times = done and not done.otherWork and (done.times or 1) + (done.run == run.name and 0 or 1) or 1
  newest.endedAt = Time.stamp
  newest.repeats = done and not done.otherWork and repeated_run(with_origin(done), success) or nil
  WorkRecords.put_settled(job, 'done', run.work, newest)
  if rules.repair == 'last' and rules.because ~= 'unclear' then
    sweep(job, 'open')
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
  local open = WorkIds.counts(WorkRules.read(run.owner), run.work) and WorkRecords.read(run.owner.id, 'open', run.work)
  for _, id in ipairs(open and open.run ~= run.name and task_ids(run.name) or {}) do
    local status, when = hmget(space .. 'task:' .. id, 'status', 'when')
    if status == 'SUCCESS' and (when or 'success') == 'success' then
      open.partlyDoneBy = run.owner.id .. '#' .. run.number
      return WorkRecords.put_open(run.owner.id, run.work, open)
    end
  end
end

-- Returns the record that a run leaves if it ends now for this reason; nil if no schedule has asked for its work.
-- A step or a child run leaves none, because the run around it does, unless it stands in for a skipped run.
local function open_record(run, reason)
  local before = WorkRecords.read(run.owner.id, 'open', run.work) or { since = Time.stamp, failures = 0 }
  local open = record_of(run)
  open.schedule = open.schedule or WorkIds.stands_in_for(run.name)
  if not open.schedule and (run.repair or hmget(run.key, 'rerunOf')) then
    -- It takes the place of the failed run, whose retry would repeat the steps that this one has done or waived.
    open.schedule = before.schedule
  end
  open.reason = reason
  open.kind = run.owner.kind
  open.createdAt = run.createdAt
  open.failedAt = Time.stamp
  open.since = before.since
  open.failures = before.failures
  open.partlyDoneBy = before.partlyDoneBy
  open.doubtedAt = before.doubtedAt
  if before.reason == 'unknown' and before.run == run.name and (run.workSince or '') < before.failedAt then
    -- It was unfinished in a backup, so the old system may have finished it.
    open.reason = 'unknown'
  end
  local is_inner = (run.workflow or run.parent) and not hmget(run.key, 'standsInFor')
  return open.schedule and not is_inner and open or nil
end

local function record_failure(run)
  local job, open = run.owner.id, open_record(run, 'failed')
  if not open then
    return
  end
  local known = state_of_run(run)
  if known.done then
    -- A person has done the day before, but a follower may have failed then.
    return known.counts and LeftOut.note_unstarted_followers(job, open, '')
  elseif known.closed and known.closed.at > (run.workSince or run.createdAt) then
    -- It was closed while it ran, perhaps together with a cancel that came too late.
    return
  end
  open.cause = cause_of(run)
  local before = WorkRecords.read(job, 'open', run.work)
  if before and before.run and before.createdAt > run.createdAt and not WorkRecords.UNDONE[before.reason] then
    open = before
  end
  open.failures = open.failures + 1
  WorkRecords.put_open(job, run.work, open)
end

-- Returns the record that the work of a run has if that is cancelled now; nil if nothing stays undone.
local function cancel_record(run)
  local known, open = state_of_run(run), open_record(run, 'cancelled')
  local before = known.open
  local after = decoded(hmget(space .. 'job:' .. run.owner.id, 'summary')).after or {}
  if not open or known.done or known.closed then
    return nil
  elseif before and before.run then
    return before
  elseif before and not WorkRecords.UNDONE[before.reason] then
    -- A pause has left it out, and it stays open. The next repair has to retry this run.
    open.reason = 'failed'
    return open
  end
  return (known.counts or known.may_count) and after.when ~= 'failure' and open or nil
end

-- The same for the name of a run that has not ended.
local function record_if_cancelled(name)
  local run = not end_of(name) and read_run(name)
  return run and run.work and cancel_record(run) or nil
end

-- Lists a run as unfinished. A step can get its parameters late, and other ones after a retry.
local function track(run)
  if run.workflow and run.work then
    redis.call('ZREM', unfinished, entry_of(run))
    redis.call('HDEL', run.key, 'work')
  end
  WorkRules.keep(run.owner)
  run.work = WorkIds.of_run(run.owner, run.name, run.jobParams)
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
    local open = cancel_record(run)
    if open then
      WorkRecords.put_open(run.owner.id, run.work, open)
    end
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

-- Removes an entry of works:unfinished if its job is gone or its run has ended, and records such an end.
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
local function record_untracked_successes(job)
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
  on_retry = on_retry, on_end = on_end, check_entry = check_entry, sweep = sweep,
  record_if_cancelled = record_if_cancelled, record_untracked_successes = record_untracked_successes,
}
