-- enqueue: puts PENDING tasks that are in no queue back into their queue. The queues are only hints; this script makes
-- their loss harmless.
-- KEYS    8 queue:delayed  9 queue:pending  10 bell:pending  11 the prefix of task hashes
--         Which tasks are missing is not known beforehand, so the script builds the keys of their hashes.
-- ARGV    3 the first rank in the PENDING index  4 how many tasks to check
-- Returns {how many were put back, how many were checked}
local Queue = require 'lib.queue'
local Status = require 'lib.status'

local first = tonumber(ARGV[3])
local ids = redis.call('ZRANGE', Status.index.PENDING, first, first + tonumber(ARGV[4]) - 1)
local back = 0
for _, id in ipairs(ids) do
  if not redis.call('ZSCORE', KEYS[9], id) and not redis.call('ZSCORE', KEYS[8], id) then
    Queue.wait_in_turn(KEYS[8], KEYS[9], KEYS[10], id, Queue.turn(KEYS[11] .. id))
    back = back + 1
  end
end
return { back, #ids }
