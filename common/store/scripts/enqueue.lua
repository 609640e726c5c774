-- enqueue: puts PENDING tasks that are in no queue and not parked back into their queue. The queues are only hints;
-- this script makes their loss harmless.
-- Returns {how many were put back, how many were checked}
local Parking = require 'lib.parking'
local Queue = require 'lib.queue'
local Status = require 'lib.status'

-- It checks `count` tasks of the PENDING index from the rank `first` on, and builds the keys of their hashes.
local delayed, pending, wakeup, task_prefix = KEYS[8], KEYS[9], KEYS[10], KEYS[11]
local first, count = tonumber(ARGV[3]), tonumber(ARGV[4])

local ids = redis.call('ZRANGE', Status.index.PENDING, first, first + count - 1)
local back = 0
for _, id in ipairs(ids) do
  local task = task_prefix .. id
  if not (redis.call('ZSCORE', pending, id) or redis.call('ZSCORE', delayed, id) or Parking.place_of(task, id)) then
    Parking.leave(task, id)
    Queue.enqueue(delayed, pending, wakeup, id, Queue.due_and_priority(task))
    back = back + 1
  end
end
return { back, #ids }
