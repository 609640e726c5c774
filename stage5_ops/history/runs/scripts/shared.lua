-- Reads a run, the state of a job's schedule, and whether the caller may see a run.
local MissedMachines = require 'stage5_ops.base.store.scripts.missed_machines'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Status = require 'lib.status'
local Workflows = require 'lib.workflows'

local function add_task(run, key, seen, member, lacks_machine)
  local status, attempt, cause, started, finished, reason, code, warnings, approval = hmget(key,
    'status', 'attempt', 'cause', 'startedAt', 'finishedAt', 'reason', 'exitCode', 'warnings', 'approval')
  if not (status and Status.index[status]) then
    return
  end
  if run.agents then
    -- A step of `onEach` with a child run has no agent. Its title is its machine.
    local agent, child, title, item = hmget(key, 'agent', 'child', 'title', 'itemOf')
    run.agents[child and not item and title or agent or ''] = true
  end
  if member and warnings and status == 'SUCCESS' then
    run.warnedTasks = run.warnedTasks or {}
    table.insert(run.warnedTasks, { member, warnings })
  end
  if approval and status == 'PENDING' and string.find(approval, '"state":"waiting"', 1, true) then
    run.waitsForApproval = true
  end
  if status == 'FAILED' and not member then
    -- A step can be a run of another job. Only its workflow can allow it to fail.
    cause = nil
  end
  local how, begun = string.match(cause or '', '^%a*'), attempt ~= '0' or (started or '') ~= ''
  local state = status .. how .. tostring(begun) .. tostring(lacks_machine)
  if not seen[state] then
    seen[state] = true
    run.tasks[#run.tasks + 1] = { status, how, begun, lacks_machine or false }
  end
  if started and started ~= '' and (not run.startedAt or started < run.startedAt) then
    run.startedAt = started
  end
  if not Status.final[status] then
    run.open = true
  elseif finished and finished > (run.finishedAt or '') then
    run.finishedAt = finished
  end
  if not run.failed and (status == 'FAILED' and how ~= 'ok' or key == space .. run.run) then
    run.reason, run.exitCode, run.failed = reason or nil, code or nil, status == 'FAILED'
  end
end

-- Returns a run as read_runs.lua describes it, or nil. With the detail 'agents' it also has `agents`: name -> true.
local function read_run(name, detail)
  local key, run = space .. name, { run = name, tasks = {}, agents = detail == 'agents' and {} or nil }
  local created, warned, late, warnings, number, waits, retrier, rerun, had_failed = hmget(key,
    'createdAt', 'hadWarnings', 'late', 'warnings', 'jobNumber', 'manualWaits', 'retriedBy', 'rerunOf', 'hadFailed')
  local workflow, seen = string.match(name, '^workflow:(.*)'), {}
  if workflow then
    local lacks_machine = MissedMachines.lacks_machine(warnings)
    -- A step represents its items, except for their warnings.
    for member in string.gmatch(warned and hmget(key, 'tasks') or Workflows.step_names(key), '%S+') do
      add_task(run, space .. 'task:' .. workflow .. '.' .. member, seen, member, lacks_machine(member))
    end
  else
    add_task(run, key, seen)
  end
  run.createdAt, run.late, run.warnings, run.jobNumber = created or nil, late or nil, warnings or nil, number or nil
  run.manualWaits = waits or nil
  run.retriedBy = retrier or nil
  run.rerunOf = rerun or nil
  run.hadFailed = had_failed or nil
  if detail == 'whole' then
    run.jobRevision, run.jobParams, run.jobStartedBy = hmget(key, 'jobRevision', 'jobParams', 'jobStartedBy')
  end
  return run.tasks[1] and run
end

-- Returns whether a task, or each step of a workflow, has succeeded. A step that lacks a machine has not.
local function succeeded(name)
  if string.sub(name, 1, 5) == 'task:' then
    return hmget(space .. name, 'status') == 'SUCCESS'
  end
  local run = read_run(name, 'ended')
  if not (run and #run.tasks == 1) then
    return false
  end
  local status, _, _, lacks_machine = unpack(run.tasks[1])
  return status == 'SUCCESS' and not lacks_machine
end

-- Returns why a job's own schedule can't start runs, or ''; and its last time if that was missed.
local function schedule_state(id)
  local key, time = space .. 'schedule:' .. id, nil
  local trouble, missed = hmget(key, 'trouble', 'missed')
  -- Changes of the schedule can follow its last outcome.
  for _, text in ipairs((missed or '0') ~= '0' and redis.call('LRANGE', key .. ':history', -3, -1) or {}) do
    local outcome = string.match(text, '"outcome":"(%l+)"')
    if outcome then
      time = outcome == 'missed' and (string.match(text, '"until": ?"(.-)"') or string.match(text, '"time": ?"(.-)"'))
    end
  end
  return trouble or '', time
end

-- Returns whether a project (nil for `default`) is among `projects`, which are separated by blanks; '*' means all.
local function among(projects, project)
  return projects == '*' or string.find(' ' .. projects .. ' ', ' ' .. (project or 'default') .. ' ', 1, true)
end

-- The same for the project of a run like `task:<id>`.
local function is_visible(projects, name)
  return projects == '*' or among(projects, ProjectIndexes.indexed_under(space .. name))
end

return { read_run = read_run, succeeded = succeeded, schedule_state = schedule_state,
  among = among, is_visible = is_visible }
