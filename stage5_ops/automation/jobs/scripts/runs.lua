-- Runs of jobs, and late runs (stage5_ops/automation). New tasks and workflows are tables (lib/new_task.lua).
-- The run of a job has the fields `job` and `jobRevision`.
local Borders = require 'stage5_ops.automation.projects.scripts.borders'
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local People = require 'stage5_ops.base.store.scripts.people'
local Time = require 'lib.time'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

-- Adds a run to the index of its job, as the newest one. Runs that were created at later times of the clock move before
-- it. The archive sorts by those times, so the job's field `movedRuns` has JSON: run -> {its score, its creation} (ms).
local MOST_MOVED = 10000
local function add_run(job, name)
  local key = space .. 'job:' .. job
  local later = redis.call('ZRANGEBYSCORE', key .. ':runs', '(' .. Time.now_text, '+inf', 'LIMIT', 0, MOST_MOVED)
  if later[1] and #later < MOST_MOVED then
    local moved = decoded(hmget(key, 'movedRuns'))
    for i, run in ipairs(later) do
      moved[run] = { Time.now - 1 - #later + i, Time.instant(hmget(space .. run, 'createdAt') or '') or 0 }
      redis.call('ZADD', key .. ':runs', moved[run][1], run)
    end
    redis.call('HSET', key, 'movedRuns', cjson.encode(moved))
  end
  redis.call('ZADD', key .. ':runs', Time.now_text, name)
end

-- Returns whether a schedule creates this task or workflow.
local function is_fired(new)
  return new.fired_for ~= nil
end

-- Returns whether this is a job's run, and the job was changed, deleted or adopted since the caller read it.
local function is_outdated(new)
  return new.job and (hmget(space .. 'job:' .. new.job, 'revision') ~= new.jobRevision or Borders.has_moved(new.job, new))
end

-- Returns the answer for a task that must not be created, else a false value.
local function refuse_task(task)
  local id = task.id
  if task.fired_for then
    return (is_outdated(task) or Borders.has_moved(id, task)) and { 'STALE_STATE', id }
  elseif task.job then
    -- The first of two equal requests may have created a workflow, if the job was one then.
    return redis.call('EXISTS', space .. 'workflow:' .. id) == 1 and { 'CONFLICT', id }
      or Followers.cause_is_gone(task) and { 'CONFLICT', id } or is_outdated(task) and { 'STALE_STATE', id }
      or Pauses.refuses(task) and { 'SHUT', id }
  end
  return Borders.ids_are_foreign(task) and { 'CONFLICT', id }
end

-- The same for a workflow.
local function refuse_workflow(run)
  local id = run.id
  if run.job and (redis.call('EXISTS', space .. 'task:' .. id) == 1 or Followers.cause_is_gone(run)) then
    return { 'CONFLICT', id }
  elseif run.job and Pauses.refuses(run) then
    return { 'SHUT', id }
  elseif run.parent and (run.machine or run.pinned) then
    -- A child run has the revisions of its outermost run.
    return Borders.has_moved(run.job, run) and { 'STALE_STATE', id }
  elseif not run.job and Borders.ids_are_foreign(run) then
    return { is_fired(run) and Borders.has_moved(id, run) and 'STALE_STATE' or 'CONFLICT', id }
  end
  local outdated = is_outdated(run)
  for _, task in ipairs(run.tasks) do
    outdated = outdated or is_outdated(task)
  end
  return outdated and { 'STALE_STATE', id }
end

-- Returns the time (ms) for which a schedule creates a run. Manual runs and backfills have a suffix, and get no nominal
-- time, because they are due when they are created.
local function nominal_time(new)
  local written = string.gsub(new.fired_for or '', '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z$', '%1-%2-%3T%4:%5:%6.000Z')
  return Time.instant(written)
end

-- Stores when a task or workflow with `lateAfter` becomes late. `name` is its key without the namespace. Without a time
-- to start at, it is due `delay` seconds after its nominal time or its creation.
local function watch_lateness(new, name)
  local start_at = new.startAt and Time.instant(new.startAt)
  local due = start_at or (nominal_time(new) or Time.now) + math.floor((new.delay or 0) * 1000)
  local at = due + math.ceil(new.lateAfter * 1000)
  redis.call('HSET', space .. name, 'lateAt', Time.iso(at))
  redis.call('ZADD', space .. 'late:watched', at, name)
end

-- Marks a run that somebody starts during a pause. A step is not marked, because it may start long after its creation.
local function warn_of_pause(job, name)
  if Pauses.is_paused(job) then
    local workflow, parent = hmget(space .. name, 'workflow', 'parent')
    if not (workflow or parent) then
      Warnings.add_warnings(space .. name, '{"kind":"during-pause"}\n')
    end
  end
end

-- Gives a new run the next number of its job and the commit of its revision, and adds it to the job's runs.
local function number_run(job, revision, name)
  local commit = decoded(hmget(space .. 'job:' .. job .. ':revisions', revision .. ':about')).commit
  if commit then
    redis.call('HSET', space .. name, 'jobCommit', commit)
  end
  local number = redis.call('HINCRBY', space .. 'jobs:numbers', job, 1)
  redis.call('HSET', space .. name, 'jobNumber', number)
  redis.call('ZADD', space .. 'job:' .. job .. ':numbers', number, name)
  add_run(job, name)
  warn_of_pause(job, name)
end

-- Called with a new task that has a job.
local function on_create(task)
  local outer_job, followers, parent, number, commit
  if task.workflow then
    outer_job, followers, parent, number, commit =
      hmget(space .. 'workflow:' .. task.workflow, 'job', 'followers', 'parent', 'jobNumber', 'jobCommit')
  end
  if followers or parent or not task.workflow and Followers.link_run(task) then
    redis.call('HSET', task.key, 'linked', 1, 'followed', 1)
  end
  -- It is one of the job's runs, unless its whole workflow is that run.
  if outer_job ~= task.job then
    number_run(task.job, task.jobRevision, 'task:' .. task.id)
  elseif number then
    redis.call('HSET', task.key, 'jobNumber', number, unpack(commit and { 'jobCommit', commit } or {}))
  end
  if task.warnings then
    Warnings.mark_job_of(task.key)
  end
end

-- Records who has scheduled a task. Its job may get an approval later, when the schedule no longer has these names.
local function note_schedulers(task)
  local people = is_fired(task) and People.schedulers_of(task.key)
  if people then
    redis.call('HSET', task.key, 'scheduledBy', cjson.encode(people))
  end
end

-- Called with a new workflow.
local function on_create_workflow(run)
  local schedule = is_fired(run) and string.match(run.id, '^(.+)%.%d+T%d+Z')
  if schedule and (run.job or string.find(run.spec, '"job"', 1, true)) then
    -- For the runs that it causes.
    redis.call('HSETNX', run.key, 'jobStartedBy', 'schedule:' .. schedule)
    redis.call('HSET', run.key, 'scheduledBy', cjson.encode(People.schedulers_of(run.key) or {}))
  end
  if run.lateAfter then
    watch_lateness(run, 'workflow:' .. run.id)
  end
  if run.job then
    number_run(run.job, run.jobRevision, 'workflow:' .. run.id)
    Followers.link_run(run)
    if hmget(run.key, 'warnings') then
      Warnings.mark_job_of(run.key)
    end
  end
end

-- Called when a task is retried. If it or its workflow is listed as late, the list follows its status again.
local function follow_late_run(id, workflow)
  for _, name in ipairs({ 'task:' .. id, workflow and 'workflow:' .. workflow or nil }) do
    if hmget(space .. name, 'late') then
      redis.call('ZADD', space .. 'late:watched', Time.now, name)
    end
  end
end

local function leave_out_followers_of(run)
  local waiting = hmget(run, 'followers') or ''
  if waiting ~= '' then
    redis.call('HSET', run, 'followers', '', 'leftOutFollowers', waiting)
  end
end

-- Called when a person retries a task without followers. Its outermost run then starts none, also after further retries.
local function leave_out_followers(id)
  local run
  while id do
    local workflow = hmget(space .. 'task:' .. id, 'workflow')
    run = space .. (workflow and 'workflow:' .. workflow or 'task:' .. id)
    id = workflow and hmget(run, 'parent')
  end
  leave_out_followers_of(run)
end

-- Called before a task is retried. If its failure has failed the run of a job, that run remembers it. So the job is still
-- failing if the retry is cancelled or rejected.
local function remember_failure(task)
  if task.status ~= 'FAILED' then
    return
  end
  local run = task.workflow and space .. 'workflow:' .. task.workflow or task.key
  local is_allowed = task.workflow and string.match(hmget(task.key, 'cause') or '', '^%a*') == 'ok'
  if not is_allowed and hmget(run, 'job') then
    redis.call('HSET', run, 'hadFailed', 1)
  end
end

return {
  refuse_task = refuse_task, refuse_workflow = refuse_workflow, watch_lateness = watch_lateness, on_create = on_create,
  note_schedulers = note_schedulers, on_create_workflow = on_create_workflow, follow_late_run = follow_late_run,
  leave_out_followers = leave_out_followers, remember_failure = remember_failure,
  leave_out_followers_of = leave_out_followers_of,
}
