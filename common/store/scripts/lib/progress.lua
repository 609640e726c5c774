-- A task's progress. Its hash has the value in `progress`, and the value's origin and estimate in `progressInfo`.
local Hooks = require 'hooks'
local Status = require 'lib.status'
local Time = require 'lib.time'

-- Stores an update (common/store/progress.py), unless its attempt is over or a newer update is stored.
-- The caller has checked that it comes from the task's agent and boot.
local function store(task, attempt, json)
  local status, current, stored = hmget(task, 'status', 'attempt', 'progressInfo')
  -- Without the start gate, an update can arrive before the start is stored.
  if current ~= attempt or not (status == 'RUNNING' or Status.startable[status]) then
    return
  end
  local update, last = decoded(json), decoded(stored)
  if update.warning then
    Hooks.reported.dropped_progress(task, update.warning)
  end
  local is_late = last.attempt == tonumber(attempt) and last.number >= update.number
  if update.text == '' or is_late then
    return
  end
  local estimate = update.left > 0 and string.format(',"secondsLeft":%d', update.left) or ''
  local info = string.format('{"attempt":%s,"number":%d,"at":"%s"%s%s}', attempt, update.number, Time.stamp, estimate,
    Hooks.reported.progress(update, last, attempt))
  redis.call('HSET', task, 'progress', update.text, 'progressInfo', info, 'usesProgress', '1')
end

return { store = store }
