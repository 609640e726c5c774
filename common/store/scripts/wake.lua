-- wake: stores the reasons of wait queues (lib/parking.lua), and ensures that their first tasks are in the queue.
-- A woken task stays in its wait queue until it is assigned, so repeating this wakes no further tasks.
-- Returns per wait queue {OK, how many tasks joined the queue, how many are behind the first ones};
--         {FENCED}: the epoch is old
local Leader = require 'lib.leader'
local Parking = require 'lib.parking'

local newest_epoch, epoch = KEYS[8], ARGV[3]
local count = (#ARGV - 3) / 3
local function request(n)
  local wait_queue, wanted, reason = unpack(ARGV, 3 * n + 1, 3 * n + 3)
  return wait_queue, tonumber(wanted), reason
end

local is_stale_leader = Leader.reject_if_stale(newest_epoch, epoch)

local function wake(wait_queue, wanted, reason)
  if is_stale_leader then
    return { 'FENCED', 0, 0 }
  end
  local front = wanted > 0 and Parking.front(wait_queue, wanted) or {}
  local woken = 0
  for _, task in ipairs(front) do
    if Parking.unpark(task) then
      woken = woken + 1
    end
  end
  local size = redis.call('ZCARD', Parking.key_of(wait_queue))
  if size > 0 and redis.call('HGET', Parking.reasons, wait_queue) ~= reason then
    redis.call('HSET', Parking.reasons, wait_queue, reason)
  end
  return { 'OK', woken, size - #front }
end

local answers = {}
for n = 1, count do
  answers[n] = wake(request(n))
end
return answers
