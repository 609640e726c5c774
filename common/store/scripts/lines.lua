-- lines: lists the wait queues of tasks that wait for an agent (lib/parking.lua). Changes nothing.
-- Returns per wait queue {name, size, reason, id of its first task, since when that is due, the fields `names` of that
--         task}. The time is '' if that task does not wait in this wait queue any more.
local Parking = require 'lib.parking'

-- The ids come from the wait queues, so the script builds the keys of hashes.
local index, task_prefix = KEYS[8], KEYS[9]
local after, count, names = ARGV[3], ARGV[4], { unpack(ARGV, 5) }

local answers = {}
for n, wait_queue in ipairs(redis.call('ZRANGEBYLEX', index, '(' .. after, '+', 'LIMIT', 0, count)) do
  local key = Parking.key_of(wait_queue)
  local id = redis.call('ZRANGE', key, 0, 0)[1] or ''
  local status, parked_in, due, created = hmget(task_prefix .. id, 'status', 'parkedIn', 'dueAt', 'createdAt')
  local since = status == 'PENDING' and parked_in == wait_queue and (due or created) or ''
  local reason = redis.call('HGET', Parking.reasons, wait_queue) or ''
  answers[n] = { wait_queue, redis.call('ZCARD', key), reason, id, since, hmget(task_prefix .. id, unpack(names)) }
end
return answers
