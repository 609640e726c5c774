-- An attempt gets the progress of an earlier one, but not its artifacts. So it fails if it has continued work whose files
-- it lacks. The field `progressInfo` says for which files the progress stands:
--   filesOf  the first attempt that may have written artifacts before its progress; 0 if none has
--   sure     true if its agent has reported that it had
--   since    the earlier attempt whose work this progress continues, if any. Its output is missing in the last log
-- A value in $TASK_RETURN counts as an artifact.

-- Returns the first attempt that may have written artifacts before this progress, or nil.
local function files_of(info)
  local attempt = info.filesOf or info.attempt
  return attempt ~= 0 and attempt or nil
end

local function file_members(update, last, attempt)
  local earlier = not update.startedOver and files_of(last)
  if earlier and earlier < tonumber(attempt) then
    return string.format(',"filesOf":%d,"sure":%s', earlier, last.sure and 'true' or 'false')
  elseif update.hasArtifacts == nil then
    return ''
  end
  return update.hasArtifacts and ',"filesOf":' .. attempt .. ',"sure":true' or ',"filesOf":0'
end

-- Returns these members for the next `progressInfo`, after the `last` one.
local function members(update, last, attempt)
  local since = not update.startedOver and (last.since or last.attempt)
  local continued = since and since < tonumber(attempt) and string.format(',"since":%d', since) or ''
  return continued .. file_members(update, last, attempt)
end

local ERROR = 'it continued from the progress of attempt %d, but without the files that that attempt had written to '
  .. '$TASK_ARTIFACTS or $TASK_RETURN. Keep partial results where each attempt can read them, and write those files '
  .. 'at the end. `dts retry` starts from the beginning'

-- Turns the success of a later attempt into a final failure if its artifacts lack those of an earlier one.
local function check_artifacts(task, result)
  local info = decoded(hmget(task.key, 'progressInfo'))
  local earlier = files_of(info)
  if not earlier or earlier >= tonumber(task.attempt) then
    return
  end
  -- A lost attempt reports no artifacts, so only this attempt can show whether the task writes any.
  local may_have_lost = (task.lost or '0') ~= '0' and result.uploads ~= ''
  if info.sure or may_have_lost or hmget(task.key, string.format('artifacts:%d', earlier)) then
    result.status, result.reason, result.error = 'FAILED', 'EXECUTOR_ERROR', string.format(ERROR, earlier)
    result.returned = ''
  end
end

return { members = members, check_artifacts = check_artifacts }
