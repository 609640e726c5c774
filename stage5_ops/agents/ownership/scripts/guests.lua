-- Attempts on borrowed machines. A task's field `guestAttempt` has the number of the last one.
local Trust = require 'stage5_ops.base.store.scripts.trust'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

-- Called when such an attempt is granted, perhaps for the second time.
local function start_as_guest(task, agent)
  redis.call('HSET', task.key, 'guestAttempt', task.attempt)
  Trust.taint(task.key, task.attempt - 1)
  Warnings.add_warnings(task.key, '{"kind":"guest","agent":' .. cjson.encode(agent) .. '}\n')
end

-- Returns the error of a failed attempt, with a remark if it ran as a guest. Only successes show warnings.
local function with_guest(task, error_text)
  local as_guest, attempt, agent = hmget(task, 'guestAttempt', 'attempt', 'agent')
  if as_guest ~= attempt then
    return error_text
  end
  return (error_text ~= '' and error_text .. '; ' or '') .. 'it ran as a guest in a sandbox on ' .. agent
end

return { start_as_guest = start_as_guest, with_guest = with_guest }
