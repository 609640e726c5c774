-- Included after the prelude in scripts that remove ended tasks: purge, and those of plug-ins.
-- Defines awaited, remember, leave_schedule
local ProjectLists = require 'stage5.project_lists'
local Status = require 'lib.status'
local Warnings = require 'stage5.warnings'

-- Returns whether a task that needs this one has not ended.
local function awaited(task)
  for _, id in ipairs(redis.pcall('SMEMBERS', task .. ':needed')) do
    local status = fields(space .. 'task:' .. id, 'status')
    if status and not Status.final[status] then
      return true
    end
  end
end

-- Notes the status of the newest deleted run in its owner's hash, so that a monthly schedule keeps its last result.
local function remember(owner, run, task)
  local kept = { fields(owner, 'revision', 'purgedRun', 'purgedStatus', 'purgedFinishedAt') }
  if not kept[1] then
    return
  end
  local status, finished, cause = fields(task, 'status', 'finishedAt', 'cause')
  if not (status and finished) then
    return
  elseif string.match(cause or '', '^ok') and not (status == 'FAILED' and task == space .. run) then
    status = 'SUCCESS' -- It was skipped because nothing had failed, or its workflow has allowed it to fail.
  end
  if kept[2] == run then
    -- Another task of the same workflow: the worst status and the latest end count.
    status = (kept[3] == 'FAILED' or status == 'SUCCESS') and kept[3] or status
    finished = kept[4] > finished and kept[4] or finished
  elseif kept[2] and kept[4] > finished then
    return
  end
  redis.call('HSET', owner, 'purgedRun', run, 'purgedStatus', status, 'purgedFinishedAt', finished)
  Warnings.remember_warnings(owner, task, kept[2] ~= run)
  ProjectLists.remember_project(owner, task)
end

-- Updates the schedule of a task that is about to be deleted.
local function leave_schedule(task, id, workflow)
  local schedule = string.match((string.gsub(workflow or id, '%.run$', '')), '^(.+)%.%d+T%d+Z$')
  if schedule then
    remember(space .. 'schedule:' .. schedule, workflow or id, task)
  end
end

return { awaited = awaited, remember = remember, leave_schedule = leave_schedule }
