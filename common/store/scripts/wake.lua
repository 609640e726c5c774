-- wake: stores the reasons of lines (lib/parking.lua), and ensures that their first tasks are in the queue.
-- A woken task stays in its line until it is assigned, so repeating this wakes no further tasks.
-- Returns per line {OK, how many tasks joined the queue, how many are behind the first ones}; {FENCED}: the epoch is old
local Leader = require 'lib.leader'
local Parking = require 'lib.parking'

local newest_epoch, epoch = KEYS[8], ARGV[3]
local count = (#ARGV - 3) / 3
local function request(n)
  local line, wanted, reason = unpack(ARGV, 3 * n + 1, 3 * n + 3)
  return line, tonumber(wanted), reason
end

local stale_term = Leader.reject_if_stale(newest_epoch, epoch)

local function wake(line, wanted, reason)
  if stale_term then
    return { 'FENCED', 0, 0 }
  end
  local front = wanted > 0 and Parking.front(line, wanted) or {}
  local woken = 0
  for _, task in ipairs(front) do
    if Parking.unpark(task) then
      woken = woken + 1
    end
  end
  local size = redis.call('ZCARD', Parking.key_of(line))
  if size > 0 and redis.call('HGET', Parking.reasons, line) ~= reason then
    redis.call('HSET', Parking.reasons, line, reason)
  end
  return { 'OK', woken, size - #front }
end

local answers = {}
for n = 1, count do
  answers[n] = wake(request(n))
end
return answers
