-- read_needs: reads the whole results of needed tasks, as far as they fit into `room` bytes. Writes nothing.
-- Returns per task {the values of `fields`, its value, its last attempt's log, 1 if that attempt has left files,
--         1 if it calls a URL};
--         {} if it does not fit, if its log is in the archive, or if a key is damaged.
--         A value over `largest_value` bytes is nil
local Inputs = require 'stage5_ops.history.archive.scripts.inputs'

local tasks, fields = { unpack(KEYS, 8) }, { unpack(ARGV, 5) }
local room, largest_value = tonumber(ARGV[3]), tonumber(ARGV[4])

local function read(task)
  local value_size = tonumber(redis.pcall('HSTRLEN', task, 'returned'))
  if not value_size then
    return {}
  end
  local attempt, output_left = hmget(task, 'attempt', 'outputLeft')
  if Inputs.last_log_has_left(attempt, output_left) then
    return {}
  end
  attempt = attempt or '0'
  local log = task .. ':log:' .. attempt
  local log_size = tonumber(redis.pcall('STRLEN', log))
  local is_large = value_size > largest_value
  local size = log_size and log_size + (is_large and 0 or value_size)
  if not size or size > room then
    return {}
  end
  room = room - size
  local value = not is_large and (hmget(task, 'returned') or '')
  local has_files = redis.call('HEXISTS', task, 'artifacts:' .. attempt)
  local has_http = redis.call('HEXISTS', task, 'http')
  return { redis.call('HMGET', task, unpack(fields)), value, redis.call('GET', log) or '', has_files, has_http }
end

local answers = {}
for n, task in ipairs(tasks) do
  answers[n] = read(task)
end
return answers
