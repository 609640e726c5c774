-- The attempts of a task: their numbers, agents, results and output.
local Hooks = require 'hooks'
local Order = require 'lib.order'
local Time = require 'lib.time'

-- Returns the number of the last attempt, or a false value if the hash is not a valid task with this id.
local function last_attempt(id, task_id, attempt)
  return task_id == id and attempt and string.match(attempt, '^%d+$')
end

-- Returns the number of the next attempt, as text.
local function next_attempt(attempt)
  return attempt == '0' and '1' or string.format('%d', attempt + 1)
end

-- Adds a task to its agent's tasks in flight. Returns 1 if it is new there, else 0. That set limits how many tasks an agent
-- gets, and says which ones to take back if the agent is lost.
local function add_in_flight(in_flight, id)
  local score = string.find(id, '.', 1, true) and Order.by_number(id, Time.now) or Time.now_text
  return redis.call('ZADD', in_flight, score, id)
end

local function remove_in_flight(in_flight, id)
  redis.call('ZREM', in_flight, id)
  Hooks.moved.from_agent(id)
end

-- Removes the result of the last attempt from the hash. It is still in the history.
local function forget_result(task)
  redis.call('HDEL', task, 'reason', 'exitCode', 'error', 'result', 'outputBytes', 'backgroundEnded', 'logBytes', 'cause',
    'returned', 'gaps', 'exception', 'resultLeft', 'errorIds')
end

-- Adds a note to tasks:dead about a task that failed because it lost too many agents. The newest 10,000 are kept.
local function record_dead_task(dead, id, lost)
  redis.call('LPUSH', dead, '{"at":"' .. Time.stamp .. '","taskId":"' .. id .. '","lost":' .. lost .. '}')
  redis.call('LTRIM', dead, 0, 9999)
end

-- Appends text that begins at this offset of a log. Bytes that are stored already are left out. Returns the new length
-- of the log, and the length that it has if nothing before this text is missing.
local function append(log, offset, text)
  local length = offset + #text
  if length == 0 then
    return 0, 0
  end
  local stored_length = redis.call('STRLEN', log)
  if stored_length > offset then
    text = string.sub(text, stored_length - offset + 1)
  end
  if text ~= '' then
    stored_length = redis.call('APPEND', log, text)
  end
  return stored_length, length
end

-- Returns the next status of a task that is taken back from its agent, and its new number of lost attempts.
local function after_take_back(task, reason, max_lost, own_max_lost)
  local counts_as_lost = own_max_lost or reason == 'AGENT_LOST' and task.status == 'RUNNING'
  local lost_count = (tonumber(task.lost) or 0) + (counts_as_lost and 1 or 0)
  if task.cancelRequested == '1' then
    return 'CANCELLED', lost_count
  elseif counts_as_lost and (task.onAgentLost == 'fail' or lost_count >= (own_max_lost or max_lost)) then
    return 'FAILED', lost_count
  end
  return 'PENDING', lost_count
end

return {
  last_attempt = last_attempt, next_attempt = next_attempt, add_in_flight = add_in_flight,
  remove_in_flight = remove_in_flight, forget_result = forget_result, record_dead_task = record_dead_task, append = append,
  after_take_back = after_take_back,
}
