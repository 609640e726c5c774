-- What keeps an ended task from being deleted, and what its schedule remembers of it.
local Hooks = require 'hooks'
local Status = require 'lib.status'

-- Returns whether a task that needs this one has not ended.
local function awaited(task)
  for _, id in ipairs(redis.pcall('SMEMBERS', task .. ':needed')) do
    local status = hmget(space .. 'task:' .. id, 'status')
    if status and not Status.final[status] then
      return true
    end
  end
end

-- Notes the status of the newest deleted run in its owner's hash, so that a monthly schedule keeps its last result.
local function remember(owner, run, task)
  local exists, kept_run, kept_status, kept_end = hmget(owner, 'revision', 'purgedRun', 'purgedStatus', 'purgedFinishedAt')
  if not exists then
    return
  end
  local status, finished, cause = hmget(task, 'status', 'finishedAt', 'cause')
  if not (status and finished) then
    return
  elseif string.match(cause or '', '^ok') and not (status == 'FAILED' and task == space .. run) then
    status = 'SUCCESS' -- It was skipped because nothing had failed, or its workflow has allowed it to fail.
  end
  if kept_run == run then
    -- Another task of the same workflow: the worst status and the latest end count.
    status = (kept_status == 'FAILED' or status == 'SUCCESS') and kept_status or status
    finished = kept_end > finished and kept_end or finished
  elseif kept_run and kept_end > finished then
    return
  end
  redis.call('HSET', owner, 'purgedRun', run, 'purgedStatus', status, 'purgedFinishedAt', finished)
  Hooks.removed.last_run(owner, task, kept_run ~= run)
end

-- Updates the schedule of a task that is about to be deleted.
local function leave_schedule(task, id, workflow)
  local schedule = string.match((string.gsub(workflow or id, '%.run$', '')), '^(.+)%.%d+T%d+Z$')
  if schedule then
    remember(space .. 'schedule:' .. schedule, workflow or id, task)
  end
end

return { awaited = awaited, remember = remember, leave_schedule = leave_schedule }
