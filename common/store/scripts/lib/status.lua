-- A task's status, and the index of the tasks in each status.
local Hooks = require 'hooks'
local Parking = require 'lib.parking'
local Time = require 'lib.time'

-- The key of each index. They are the first keys of every script, in the order of common.domain.status.Status.
local index = { PENDING = KEYS[1], SCHEDULED = KEYS[2], DISPATCHED = KEYS[3], RUNNING = KEYS[4], SUCCESS = KEYS[5],
  FAILED = KEYS[6], CANCELLED = KEYS[7] }

local final = { SUCCESS = true, FAILED = true, CANCELLED = true }

local startable = { SCHEDULED = true, DISPATCHED = true }

-- Returns a task as a table: its `id`, the `key` of its hash and of its `history`, and the fields with these names.
local function read(id, key, history, names)
  -- It is created with the usual fields, because a table is copied whenever it grows.
  local task = { id = id, key = key, history = history, status = false, attempt = false }
  local values = redis.pcall('HMGET', key, unpack(names))
  for at = 1, #values do
    if values[at] then
      task[names[at]] = values[at]
    end
  end
  return task
end

-- Changes a task's status in its hash and in the indexes. No other code changes a status. Each script writes its own
-- history entries.
local function move(id, task, before, after, ...)
  redis.call('HSET', task, 'status', after, 'updatedAt', Time.stamp, ...)
  redis.call('ZREM', index[before], id)
  redis.call('ZADD', index[after], Time.now_text, id)
  if final[after] and before == 'PENDING' then
    Parking.leave_with_reason(task, id)
  end
  Hooks.moved.task(id, task, before, after)
end

return { index = index, final = final, startable = startable, read = read, move = move }
