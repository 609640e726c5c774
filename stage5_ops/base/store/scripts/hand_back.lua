-- Takes an assigned task back from its agent, because the start gate has refused it.
local Attempts = require 'lib.attempts'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Status = require 'lib.status'
local Watches = require 'lib.watches'

-- Makes the task PENDING, which spends no retry. `reason` is for the history.
-- If it returns true, the caller must put the task into a queue.
local function take_back(id, in_flight, reason)
  local task = space .. 'task:' .. id
  local status, attempt, agent, boot, watches, cancelled =
    hmget(task, 'status', 'attempt', 'agent', 'boot', 'watches', 'cancelRequested')
  if cancelled == '1' then
    -- `requeue` ends it.
    return false
  end
  Status.move(id, task, status, 'PENDING')
  Attempts.remove_in_flight(in_flight, id)
  redis.call('RPUSH', task .. ':history',
    History.entry('requeue', status, 'PENDING', attempt, ',"reason":"' .. reason .. '"' .. History.agent_json(agent, boot)))
  Ending.release_and_notify(task, id, 'PENDING')
  if watches then
    Watches.wake(id, task, watches)
  end
  return true
end

return { take_back = take_back }
