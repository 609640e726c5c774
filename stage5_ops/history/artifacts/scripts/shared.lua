-- What the scripts about uploads share.

local function complete(upload)
  return upload.size and upload.stored >= upload.size
end

-- Passes a late warning to the steps around a task, if their child runs have succeeded already.
local function warn_outer_runs(id, workflow, line)
  local parent = workflow and fields(space .. 'workflow:' .. workflow, 'parent')[1]
  if not parent or workflow_end(workflow) ~= 'SUCCESS' then
    return
  end
  local step = space .. 'task:' .. parent
  local child, status, outer = unpack(fields(step, 'child', 'status', 'workflow'), 1, 3)
  line = as_inner_warning(line, string.sub(id, #workflow + 2))
  if child == workflow and add_warnings(step, line) and status == 'SUCCESS' then
    queue_for_archive(parent, step)
    warn_outer_runs(parent, outer, line)
  end
end

-- Adds a warning about the files of an attempt, if that is the task's last one and has not failed.
-- `line` is stored, and `message` is its text for the notification.
local function warn_of_files(id, task, attempt, line, message)
  local status, last, workflow = unpack(fields(task, 'status', 'attempt', 'workflow'), 1, 3)
  local counts = last == attempt and (status == 'RUNNING' or status == 'SUCCESS') and add_warnings(task, line)
  if counts then
    warn_outer_runs(id, workflow, line)
  end
  -- Otherwise it is reported with the end of the task or its workflow.
  if counts and status == 'SUCCESS' and (not workflow or fields(space .. 'workflow:' .. workflow, 'noticed')[1]) then
    local warning = { kind = 'artifact-dropped', message = message }
    notable({ event = 'warning', taskId = id, data = { status = status, warnings = { warning } } })
  end
end
