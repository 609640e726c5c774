-- Runs of jobs, and late runs (stage5_ops/automation). The fields of a job's run begin with: job, its id, jobRevision,
-- its number.
local ApprovalRules = require 'stage5.approval_rules'
local Approvals = require 'stage5.approvals'
local Borders = require 'stage5.borders'
local Followers = require 'stage5.followers'
local People = require 'stage5.people'
local Time = require 'lib.time'
local Trust = require 'stage5.trust'
local Warnings = require 'stage5.warnings'

-- Adds a run to the index of its job, as the newest one. Runs that were created at later times of the clock move before
-- it. The archive sorts by those times, so the job's field `movedRuns` has JSON: run -> {its place, its creation} (ms).
local MOST_MOVED = 10000
local function add_run(job, name)
  local key = space .. 'job:' .. job
  local later = redis.call('ZRANGEBYSCORE', key .. ':runs', '(' .. Time.now_text, '+inf', 'LIMIT', 0, MOST_MOVED)
  if later[1] and #later < MOST_MOVED then
    local moved = decoded(fields(key, 'movedRuns'))
    for i, run in ipairs(later) do
      moved[run] = { Time.now - 1 - #later + i, Time.instant(fields(space .. run, 'createdAt') or '') or 0 }
      redis.call('ZADD', key .. ':runs', moved[run][1], run)
    end
    redis.call('HSET', key, 'movedRuns', cjson.encode(moved))
  end
  redis.call('ZADD', key .. ':runs', Time.now_text, name)
end

-- The time (ms) for which a schedule creates the next run, and whether a schedule creates it.
local nominal_time, is_fired

-- Returns whether the fields ARGV[from] to ARGV[to] are those of a job's run, and the job was changed, deleted or
-- adopted since the caller read it.
local function is_outdated(from, to)
  local job = ARGV[from] == 'job' and ARGV[from + 1]
  return job and (fields(space .. 'job:' .. job, 'revision') ~= ARGV[from + 3] or Borders.has_moved(job, from, to))
end

-- Returns the answer for a run that must not be created, else nil. Its fields are ARGV[from] to ARGV[to].
local function refuse_task(id, request_id, from, to)
  if ARGV[from] == 'job' then
    -- The first of two equal requests may have created a workflow, if the job was one then.
    return redis.call('EXISTS', space .. 'workflow:' .. id) == 1 and { 'CONFLICT', id }
      or Followers.cause_is_gone(from) and { 'CONFLICT', id } or is_outdated(from, to) and { 'STALE_STATE', id }
  end
  return Borders.ids_are_foreign(id, request_id, from, to) and { 'CONFLICT', id }
end

-- The same for a workflow. Its own fields begin at ARGV[from], and its `count` tasks at ARGV[at].
local function refuse_workflow(id, from, at, count)
  local is_run = from < at and ARGV[from] == 'job'
  if is_run and (redis.call('EXISTS', space .. 'task:' .. id) == 1 or Followers.cause_is_gone(from)) then
    return { 'CONFLICT', id }
  elseif is_run and ARGV[from + 4] == 'parent' and ARGV[from + 8] == 'machine' then
    -- All machines of a rollout get the revisions with which it began.
    return Borders.has_moved(ARGV[from + 1], from, at - 1) and { 'STALE_STATE', id }
  elseif not is_run and Borders.ids_are_foreign(id, '', from, at - 1) then
    return { is_fired and Borders.has_moved(id, from, at - 1) and 'STALE_STATE' or 'CONFLICT', id }
  end
  local outdated = is_run and is_outdated(from, at - 1)
  for _ = 1, count do
    local last = at + 2 + tonumber(ARGV[at + 2])
    outdated, at = outdated or is_outdated(at + 3, last), last + 1
  end
  return outdated and { 'STALE_STATE', id }
end

-- Called before a schedule creates the run for this time. Manual runs and backfills have a suffix, and get no nominal
-- time, because they are due when they are created.
local function on_fire(time)
  is_fired = true
  nominal_time = Time.instant((string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z$', '%1-%2-%3T%4:%5:%6.000Z')))
end

-- Stores when a task or workflow with `lateAfter` becomes late. `name` is its key without the namespace. Without a time
-- to start at (ms), it is due `delay` seconds after its nominal time or its creation.
local function watch_lateness(name, late_after, start_at, delay)
  local at = (start_at or (nominal_time or Time.now) + math.floor((delay or 0) * 1000)) + math.ceil(late_after * 1000)
  redis.call('HSET', space .. name, 'lateAt', Time.iso(at))
  redis.call('ZADD', space .. 'late:watched', at, name)
end

-- Gives a new run the next number of its job and the commit of its revision, and adds it to the job's runs.
local function number_run(job, revision, name)
  local commit = decoded(fields(space .. 'job:' .. job .. ':revisions', revision .. ':about')).commit
  if commit then
    redis.call('HSET', space .. name, 'jobCommit', commit)
  end
  local number = redis.call('HINCRBY', space .. 'jobs:numbers', job, 1)
  redis.call('HSET', space .. name, 'jobNumber', number)
  redis.call('ZADD', space .. 'job:' .. job .. ':numbers', number, name)
  add_run(job, name)
end

-- Called with a new task, whose fields begin at ARGV[from]. Returns whether it needs an approval.
local function on_create(task, id, from, asked)
  local job, workflow = ARGV[from] == 'job' and ARGV[from + 1], asked.workflow
  local whole = job and workflow
    and { fields(space .. 'workflow:' .. workflow, 'job', 'followers', 'parent', 'jobNumber', 'jobCommit') } or {}
  if whole[2] or whole[3] or job and not workflow and Followers.link_run(task, id, from) then
    redis.call('HSET', task, 'linked', 1, 'followed', 1)
  end
  -- It is one of the job's runs, unless its whole workflow is that run.
  if job and whole[1] ~= job then
    number_run(job, ARGV[from + 3], 'task:' .. id)
  elseif whole[4] then
    redis.call('HSET', task, 'jobNumber', whole[4], unpack(whole[5] and { 'jobCommit', whole[5] } or {}))
  end
  if asked.lateAfter then
    watch_lateness('task:' .. id, asked.lateAfter, asked.startAt and Time.instant(asked.startAt), asked.delay)
  end
  if asked.needs and not workflow then
    Trust.inherit_trust(task, asked.needs)
  end
  -- Its job may get an approval later, when the schedule no longer has these names.
  local people = job and is_fired and People.schedulers_of(task)
  if people then
    redis.call('HSET', task, 'scheduledBy', cjson.encode(people))
  end
  if asked.unapproved then
    ApprovalRules.note_people(task)
    ApprovalRules.inherit_role(task, workflow)
    Approvals.inherit_work(task, id)
  end
  return asked.unapproved
end

-- Called with a new workflow. Its own fields are ARGV[from] to ARGV[at - 1], and `lateAfter` is the last of them.
local function on_create_workflow(id, from, at)
  local run, schedule = space .. 'workflow:' .. id, is_fired and string.match(id, '^(.+)%.%d+T%d+Z')
  if schedule and (ARGV[from] == 'job' or string.find(ARGV[from - 5], '"job"', 1, true)) then
    -- For the runs that it causes. ARGV[from - 5] is its definition.
    redis.call('HSETNX', run, 'jobStartedBy', 'schedule:' .. schedule)
    redis.call('HSET', run, 'scheduledBy', cjson.encode(People.schedulers_of(run) or {}))
  end
  if from < at and ARGV[at - 2] == 'lateAfter' then
    watch_lateness('workflow:' .. id, ARGV[at - 1])
  end
  if from < at and ARGV[from] == 'job' then
    number_run(ARGV[from + 1], ARGV[from + 3], 'workflow:' .. id)
    Followers.link_run(run, id, from)
    if fields(run, 'warnings') then
      Warnings.mark_job_of(run)
    end
  end
end

-- Called when a task is retried. If it or its workflow is listed as late, the list follows its status again.
local function follow_late_run(id, workflow)
  for _, name in ipairs({ 'task:' .. id, workflow and 'workflow:' .. workflow or nil }) do
    if fields(space .. name, 'late') then
      redis.call('ZADD', space .. 'late:watched', Time.now, name)
    end
  end
end

return {
  is_outdated = is_outdated, refuse_task = refuse_task, refuse_workflow = refuse_workflow, on_fire = on_fire,
  on_create = on_create, on_create_workflow = on_create_workflow, follow_late_run = follow_late_run,
}
