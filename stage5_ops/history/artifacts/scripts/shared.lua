-- What the scripts about uploads share.

local function complete(upload)
  return upload.size and upload.stored >= upload.size
end

-- Adds a warning about the files of an attempt, if that is the task's last one and has not failed.
-- `line` is stored, and `message` is its text for the notification.
local function warn_of_files(id, task, attempt, line, message)
  local status, last, workflow = unpack(fields(task, 'status', 'attempt', 'workflow'), 1, 3)
  local counts = last == attempt and (status == 'RUNNING' or status == 'SUCCESS') and add_warnings(task, line)
  -- Otherwise it is reported with the end of the task or its workflow.
  if counts and status == 'SUCCESS' and (not workflow or fields(space .. 'workflow:' .. workflow, 'noticed')[1]) then
    local warning = { kind = 'artifact-dropped', message = message }
    notable({ event = 'warning', taskId = id, data = { status = status, warnings = { warning } } })
  end
end
