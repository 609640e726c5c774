-- Keeps a task from an agent that would not find its input.
--
-- Once the feature `archived-input` is in use, the logs of needed tasks may be only in the archive, from where
-- task-managers serve them. Some direct agents read them only from Redis: those of earlier stages, and
-- those with custom executors. Such an agent gets a task only while all these logs are in Redis, and they stay there.
local Queue = require 'lib.queue'
local Time = require 'lib.time'

local held = space .. 'archive:held'
local AGAIN_MS = 1000
local DEFAULT_OUTPUT_LIMIT = 8388608

-- Returns whether the logs of needed tasks may leave Redis.
local in_use
local function logs_may_leave()
  in_use = in_use or redis.call('SISMEMBER', space .. 'features:used', 'archived-input')
  return in_use == 1
end

-- Returns whether the log of a task's last attempt is only in the archive. The arguments are the fields of the task.
local function last_log_has_left(attempt, output_left)
  return output_left and output_left == attempt and attempt ~= '0'
end

-- Returns whether the agent with this lease asks a task-manager for the logs that Redis lacks.
local function reads_archive(lease)
  local joined, fields = hmget(lease, 'joined', 'fields')
  return joined or string.find(',' .. (fields or '') .. ',', ',archived-input,', 1, true)
end

-- Asks the task-managers to bring back the logs of these needs (archive/reading/needs.py). Returns one of the tasks
-- whose log is missing, or false. Shards have the same needs, so they share the answer.
local missing_of = {}
local function request_logs(needs)
  if missing_of[needs] == nil then
    missing_of[needs] = false
    for _, need in ipairs(decoded(needs)) do
      local attempt, output_left, deleted = hmget(space .. 'task:' .. need, 'attempt', 'outputLeft', 'deleted')
      if last_log_has_left(attempt, output_left) and not deleted then
        redis.call('HSETNX', space .. 'archive:wanted', need, '')
        missing_of[needs] = need
      end
    end
  end
  return missing_of[needs]
end

-- Delays a ready task if the agent with this lease would lack a log. Returns whether it has. The task is offered
-- again soon, perhaps to another agent.
local function hold_for_logs(task, lease)
  local missing = logs_may_leave() and not reads_archive(lease) and request_logs(task.needs)
  if missing then
    redis.call('HSET', held, task.id, missing)
    redis.call('ZADD', space .. 'queue:delayed', Time.now + AGAIN_MS, task.id)
    Queue.send_wakeup('bell:needs')
  end
  return missing
end

-- An agent of stage 1 reads logs only from Redis, and takes no task with this field.
local function keep_from_stage_1(id)
  redis.call('HSET', space .. 'task:' .. id, 'stage5', 1)
end

-- Forgets the held tasks that have started or ended since. Returns the ids of the others.
local function still_held()
  local ids = {}
  for _, id in ipairs(redis.call('HKEYS', held)) do
    if hmget(space .. 'task:' .. id, 'status') == 'PENDING' then
      ids[#ids + 1] = id
    else
      redis.call('HDEL', held, id)
    end
  end
  return ids
end

-- Returns about how many bytes of these tasks' logs are only in the archive.
local function missing_bytes(ids)
  local bytes = 0
  for _, id in ipairs(ids) do
    local attempt, output_left, printed, limit =
      hmget(space .. 'task:' .. id, 'attempt', 'outputLeft', 'outputBytes', 'outputLimit')
    if last_log_has_left(attempt, output_left) then
      bytes = bytes + math.min(tonumber(printed or 0) or 0, tonumber(limit or '') or DEFAULT_OUTPUT_LIMIT)
    end
  end
  return bytes
end

-- Returns the tasks whose logs have to be in Redis: those that are needed by a held task, or by a task on an agent
-- that reads only Redis. Each is mapped to how many bytes must come back until one of those tasks can start.
local pinned
local function pinned_logs()
  if pinned then
    return pinned
  end
  pinned = {}
  local seen = {}
  local function pin_needs(ids)
    for _, id in ipairs(ids) do
      local needs = hmget(space .. 'task:' .. id, 'needs')
      if needs and not seen[needs] then
        seen[needs] = true
        local bytes = missing_bytes(decoded(needs))
        for _, need in ipairs(decoded(needs)) do
          pinned[need] = math.min(bytes, pinned[need] or bytes)
        end
      end
    end
  end
  pin_needs(still_held())
  for _, agent in ipairs(redis.call('SMEMBERS', space .. 'agents:known')) do
    if not reads_archive(space .. 'agent:' .. agent) then
      pin_needs(redis.call('ZRANGE', space .. 'agent:' .. agent .. ':tasks', 0, -1))
    end
  end
  return pinned
end

return {
  logs_may_leave = logs_may_leave, last_log_has_left = last_log_has_left, hold_for_logs = hold_for_logs,
  keep_from_stage_1 = keep_from_stage_1, still_held = still_held, pinned_logs = pinned_logs,
}
