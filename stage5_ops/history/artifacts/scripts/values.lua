-- The values and files that attempts get and leave.
local Time = require 'lib.time'

-- Puts the large value that an agent has uploaded before its report into the result. A success without it fails.
local function take_uploaded(id, result)
  local key = space .. 'value:' .. id .. ':' .. result.attempt
  local value = redis.call('HGET', key, 'checked')
  redis.call('DEL', key)
  result.returned = value or ''
  if not value and result.status == 'SUCCESS' then
    result.status, result.reason = 'FAILED', 'EXECUTOR_ERROR'
    result.error = "its value did not reach dts. See the agent's log, then retry the task"
  end
end

-- Notes that the agent will upload files of this attempt. That is stored with the result, so that no task that needs
-- the files can start without knowing of them.
local function expect_uploads(task)
  if redis.call('HSETNX', task.key, 'artifacts:' .. task.attempt, '{"at":' .. Time.now_text .. '}') == 1 then
    redis.call('HSET', task.key, 'artifactsAt', Time.now_text)
  end
  if redis.call('HEXISTS', task.key, 'artifactsAt') == 1 then
    redis.call('ZADD', space .. 'archive:uploads', Time.now_text, task.id)
  end
end

-- Returns the bytes of a step or an item with its values, which can have megabytes; 0 for any other task.
local function size_with_values(hash)
  local size, has_values = 0, false
  for at = 1, #hash, 2 do
    size, has_values = size + #hash[at + 1], has_values or hash[at] == 'step' or hash[at] == 'itemOf'
    size = size + (hash[at] == 'sharedBytes' and tonumber(hash[at + 1]) or 0)
  end
  return has_values and size or 0
end

return { take_uploaded = take_uploaded, expect_uploads = expect_uploads, size_with_values = size_with_values }
