-- The end of a run, and the runs that others cause: followers (`after`) and child runs (stage5_ops/automation/jobs/flows).
local Allowed = require 'stage5_ops.automation.jobs.flows.scripts.allowed'
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Cancels = require 'stage5_ops.automation.descendants.scripts.cancels'
local Leaders = require 'stage5_ops.automation.jobs.scripts.leaders'
local ManualWaits = require 'stage5_ops.automation.jobs.flows.scripts.manual_waits'
local MissedMachines = require 'stage5_ops.base.store.scripts.missed_machines'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local People = require 'stage5_ops.base.store.scripts.people'
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Status = require 'lib.status'
local Renames = require 'stage5_ops.automation.open_work.scripts.renames'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'
local Workflows = require 'lib.workflows'

-- Returns the status of a workflow if all its tasks have ended, as `workflow_status` does. Otherwise it may return a
-- random task that has not, as its second value. The third is true if it has failed only because it has left out a
-- machine. Writes nothing.
local function read_end(workflow)
  local key, prefix = space .. 'workflow:' .. workflow, space .. 'task:' .. workflow .. '.'
  local known, warnings = hmget(key, 'unended', 'warnings')
  if known and not Status.final[hmget(prefix .. known, 'status') or 'SUCCESS'] then
    return
  end
  local names, worst = {}, 'SUCCESS'
  local lacks_machine, is_incomplete = MissedMachines.lacks_machine(warnings), false
  for name in string.gmatch(Workflows.step_names(key), '%S+') do
    names[#names + 1] = name
  end
  local _, micros = unpack(Time.clock)
  for i = 1, #names do
    local name = names[(micros - i) % #names + 1]
    local status, cause = hmget(prefix .. name, 'status', 'cause')
    local how = status == 'CANCELLED' and string.match(cause or '', '^%l*')
    if status and not Status.final[status] then
      return nil, name
    elseif status == 'FAILED' and cause ~= 'ok' or how == 'failure' then
      worst = 'FAILED'
    elseif how and how ~= 'ok' and worst == 'SUCCESS' then
      worst = 'CANCELLED'
    end
    is_incomplete = is_incomplete or status == 'SUCCESS' and lacks_machine(name)
  end
  if worst == 'SUCCESS' and is_incomplete then
    return 'FAILED', nil, true
  end
  return worst
end

-- The same, but the workflow remembers that task, so that the ends of 1,000 tasks look through them about seven times.
local function workflow_end(workflow)
  local status, unended = read_end(workflow)
  if unended then
    redis.call('HSET', space .. 'workflow:' .. workflow, 'unended', unended)
  end
  return status
end

-- Returns the field `lineage` for the runs that this one causes: the `jobs` that have led to them, who has scheduled or
-- retried those (`askers`), and who wrote them (`authors`). These people can't approve the new runs.
-- If the starter has retried the `step` of a child run, earlier retries don't count for that child run.
local function lineage_after(run, step)
  local lineage, job, scheduled_by, retried_by, written_by, started_by =
    hmget(run, 'lineage', 'job', 'scheduledBy', 'retriers', 'writtenBy', 'jobStartedBy')
  local retrier = step and People.identity(hmget(step, 'retriedBy') or '')
  local starter = step and hmget(step, 'jobStartedBy') or started_by
  local retriers = retrier and retrier == People.identity(starter or '') and {} or decoded(retried_by)
  local before = decoded(lineage)
  return cjson.encode({ jobs = People.union(before.jobs or {}, { job or nil }),
    askers = People.union(before.askers or {}, decoded(scheduled_by), retriers),
    authors = People.union(before.authors or {}, decoded(written_by), { People.author_of(run) }) })
end

-- Adds those who wrote or retried a child run to the run of its `step`, which passes them on at its own end.
local function pass_people_up(run, step)
  local outer = space .. 'workflow:' .. (hmget(step, 'workflow') or '')
  for _, name in ipairs(redis.call('HEXISTS', outer, 'spec') == 1 and { 'writtenBy', 'retriers' } or {}) do
    local people = People.union(decoded(hmget(outer, name)), decoded(hmget(run, name)))
    if people then
      redis.call('HSET', outer, name, cjson.encode(people))
    end
  end
end

-- Gives the step of a child run the warnings of that run, and ten of each kind from its tasks.
local function pass_warnings_up(run, step)
  local id, own, of_tasks = hmget(run, 'workflowId', 'warnings', 'hadWarnings')
  if hmget(step, 'unresolved') ~= 'open' then
    return
  end
  Warnings.add_warnings(step, own or '')
  local counts = {}
  for name in string.gmatch(of_tasks and hmget(run, 'tasks') or '', '%S+') do
    local status, lines = hmget(space .. 'task:' .. id .. '.' .. name, 'status', 'warnings')
    for line in string.gmatch(status == 'SUCCESS' and lines or '', '[^\n]+\n') do
      local named, kind = Warnings.as_inner_warning(line, name)
      counts[kind] = (counts[kind] or 0) + 1
      -- The step has its own warning about subtasks.
      Warnings.add_warnings(step, counts[kind] <= 10 and kind ~= 'subtask-failed' and named or '')
    end
  end
end

-- Returns the names of a run's parameters that come from untrusted tasks, or '*' for all. Followers that 0.9.0 has
-- started don't list them.
local function untrusted_params(run)
  local names, follows, trusted = hmget(run, 'untrustedParams', 'follows', 'trusted')
  return names or follows and trusted ~= '1' and '*' or ''
end

-- Called at each end of a run whose tasks have the field `followed`. `name` is its key without the namespace. A follower
-- leaves the run's list at the first end that matches, so a retry can't start it again.
local function on_run_end(name, status)
  local run, left = space .. name, {}
  local parent, followers, job, params, started_by, created, number =
    hmget(run, 'parent', 'followers', 'job', 'jobParams', 'jobStartedBy', 'createdAt', 'jobNumber')
  if parent then
    local step = space .. 'task:' .. parent
    if status == 'SUCCESS' then
      pass_warnings_up(run, step)
    elseif status == 'FAILED' then
      Allowed.note_called_off(run, step)
    end
    pass_people_up(run, step)
    Beginnings.pass_beginning_up(run, step)
    return Steps.wake_step(parent)
  end
  for follower in string.gmatch(followers or '', '%S+') do
    local summary = hmget(space .. 'job:' .. follower, 'summary')
    local leaders, heir = Leaders.leaders_in(summary), Renames.heir_of(job)
    local leader = leaders[job] and job or leaders[heir] and heir
    if leader and ({ success = 'SUCCESS', failure = 'FAILED', always = status })[decoded(summary).after.when] == status then
      local cause = follower .. ' ' .. name .. ' ' .. created
      local piece = decoded(hmget(run, 'piece'))
      redis.call('HSET', space .. 'after:ends', cause,
        cjson.encode({ job = leader, params = params, startedBy = started_by, at = Time.stamp,
          lineage = lineage_after(run),
          untrusted = untrusted_params(run), name = number and job .. '#' .. number or nil,
          first = hmget(run, 'followsFirst') or nil, planned = piece.plannedAt or hmget(run, 'plannedAt') or nil,
          day = piece.day, period = piece.period, isDueTime = piece.isDueTime, made = tonumber(hmget(run, 'workMade') or 0),
          standsInFor = hmget(run, 'standsInFor') or nil }))
      redis.call('ZADD', space .. 'after:due', Time.now_text, cause)
    else
      left[#left + 1] = follower
    end
  end
  if followers then
    redis.call('HSET', run, 'followers', table.concat(left, ' '))
  end
end

-- Returns whether a task belongs to a child run that can't be retried now. People can retry it while its step follows it.
-- The step itself passes its `round`, and can retry it once in each.
local function parent_refuses(task, round)
  local workflow = hmget(task, 'workflow')
  local parent = workflow and hmget(space .. 'workflow:' .. workflow, 'parent')
  if not parent then
    return false
  end
  local step = space .. 'task:' .. parent
  local child, served, cancelled = hmget(step, 'child', 'childRound', 'cancelRequested')
  if cancelled == '1' and hmget(task, 'when') ~= 'always' then
    return true -- The step would cancel it again.
  end
  return child ~= workflow or not Steps.step_is(step, 'open', round or served)
    or round and (served == round or cancelled == '1' or Cancels.cancel_comes(parent))
end

-- Called when a task is retried. Records the caller for `lineage_after`; and in the step of a child run, that its own
-- retry has reached that run.
local function note_retry(task, workflow)
  local followed, step = hmget(task, 'followed', 'step')
  if not (followed or step) then
    return
  end
  local run = workflow and space .. 'workflow:' .. workflow or task
  local retriers, parent = hmget(run, 'retriers', 'parent')
  redis.call('HSET', run, 'retriers', cjson.encode(People.union(decoded(retriers), { by })))
  redis.call('HSET', task, 'retriedBy', by)
  if not parent then
    return
  end
  local parent_key = space .. 'task:' .. parent
  local child, round, outer = hmget(parent_key, 'child', 'stepRound', 'workflow')
  if child and child == workflow and Steps.step_is(parent_key, 'open', round or 0) then
    redis.call('HSET', parent_key, 'childRound', round or 0)
    Steps.wake_step(parent)
    redis.call('HSET', run, 'lineage', lineage_after(space .. 'workflow:' .. outer, parent_key))
  end
end

-- Returns whether a success in this run may end a streak of failures or warnings of its job. The job's record can't show,
-- because the notes before this one may be unread. Reminders also report the failures that left no note.
local function may_end_row(run)
  local job = hmget(run, 'job')
  return job and (hmget(space .. 'job:' .. job, 'hadWarnings') or hmget(space .. 'schedule:' .. job, 'ownedByJob'))
end

-- Called when a task with the field `linked` ends. The last arguments are its fields of these names.
local function on_end(task, id, after, notify, notifies, approval, followed)
  if approval then
    -- The task's end uses up its approval, so that no kind of retry has to reset it.
    redis.call('HSET', task, 'unapproved', 1)
    redis.call('ZREM', space .. 'approvals:waiting', id)
    ManualWaits.on_request_closed(id, decoded(approval))
  end
  local workflow_status
  if followed or notifies == 'workflow' then
    local workflow = hmget(task, 'workflow')
    local status = not workflow and after or workflow_end(workflow)
    if status and workflow then
      RunOrder.leave(workflow)
    end
    if status and followed then
      on_run_end(workflow and 'workflow:' .. workflow or 'task:' .. id, status)
    end
    -- Only the last task of a workflow leaves a note for the whole.
    notifies, workflow_status = status and notifies, workflow and status or nil
  end
  if not (notify or notifies) then
    return
  end
  local names = { 'name', 'workflow', 'attempt', 'agent', 'reason', 'exitCode', 'error', 'notify', 'notifies',
    'notifiesSuccess', 'warnings', 'job', 'project', 'failing', 'createdAt', 'jobNumber', 'trusted',
    'jobStartedBy', 'jobParams' }
  local values = redis.pcall('HMGET', task, unpack(names))
  local note = { taskId = id, status = after, workflowStatus = workflow_status }
  for i, name in ipairs(names) do
    note[name] = values[i] or nil
  end
  if after == 'FAILED' and note.attempt == '0' then
    -- Its retry will be attempt 1, and may end before a task-manager has counted this failure.
    redis.call('HSETNX', task, 'failing', 0)
  end
  local run = note.workflow and space .. 'workflow:' .. note.workflow or task
  if after == 'FAILED' or workflow_status == 'FAILED' then
    Warnings.mark_job_of(run)
  end
  -- Where nothing can have failed before, a success needs no note, unless a receiver asks for it. Runs of a schedule count
  -- together.
  local first = note.attempt == '1' and not note.failing and not string.match(id, '%.%d%d%d%d%d%d%d%dT%d%d%d%d%d%dZ')
  local receivers = note.notify or note.project and redis.call('HGET', space .. 'projects:all', note.project)
  local asked = note.notifiesSuccess or string.find(receivers or '', '"succeeded"', 1, true)
  local has_warnings = note.warnings or note.workflow and hmget(run, 'warnings')
  if after ~= 'SUCCESS' or note.notifies == 'workflow' or not first or asked or has_warnings
    or (note.job or note.workflow) and may_end_row(run) then
    Notifications.notable(note)
  end
end

return {
  read_end = read_end, workflow_end = workflow_end, lineage_after = lineage_after, pass_people_up = pass_people_up,
  parent_refuses = parent_refuses, note_retry = note_retry, on_end = on_end,
}
