-- What the scripts about uploads share.
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

local function complete(upload)
  return upload.size and upload.stored >= upload.size
end

-- Passes a late warning to the steps around a task, if their child runs have succeeded already.
local function warn_outer_runs(id, workflow, line)
  local parent = workflow and hmget(space .. 'workflow:' .. workflow, 'parent')
  if not parent or Ends.workflow_end(workflow) ~= 'SUCCESS' then
    return
  end
  local step = space .. 'task:' .. parent
  local child, status, outer = hmget(step, 'child', 'status', 'workflow')
  line = Warnings.as_inner_warning(line, string.sub(id, #workflow + 2))
  if child == workflow and Warnings.add_warnings(step, line) and status == 'SUCCESS' then
    Archive.queue_for_archive(parent, step)
    warn_outer_runs(parent, outer, line)
  end
end

-- Adds a warning about the files of an attempt, if that is the task's last one and has not failed.
-- `line` is stored, and `message` is its text for the notification.
local function warn_of_files(id, task, attempt, line, message)
  local status, last, workflow = hmget(task, 'status', 'attempt', 'workflow')
  local counts = last == attempt and (status == 'RUNNING' or status == 'SUCCESS') and Warnings.add_warnings(task, line)
  if counts then
    warn_outer_runs(id, workflow, line)
  end
  -- Otherwise it is reported with the end of the task or its workflow.
  if counts and status == 'SUCCESS' and (not workflow or hmget(space .. 'workflow:' .. workflow, 'noticed')) then
    local warning = { kind = 'artifact-dropped', message = message }
    Notifications.notable({ event = 'warning', taskId = id, data = { status = status, warnings = { warning } } })
  end
end

return { complete = complete, warn_of_files = warn_of_files }
