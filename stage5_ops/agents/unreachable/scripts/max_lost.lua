-- The rules of `maxLost`.

-- Returns the task's own `maxLost`, or nil. Unlike DTS_MAX_LOST, it counts every attempt that was granted and then
-- interrupted, because its command may have started.
local function max_lost(task)
  return tonumber(hmget(task, 'maxLost') or '')
end

-- Returns the error of a task that has failed after `lost` interrupted attempts, with advice if `maxLost` is the cause.
local function with_max_lost(task, error_text, lost)
  local most = max_lost(task)
  if not most or lost < most then
    return error_text
  end
  return error_text .. '. Not started again, because maxLost is ' .. most .. ': check what it has done, then retry it'
end

return { max_lost = max_lost, with_max_lost = with_max_lost }
