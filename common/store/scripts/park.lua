-- park: moves ready tasks that no agent can take from the queue to their wait queues (lib/parking.lua). They stay PENDING.
-- Returns per task {OK, its wait queue}; {STALE_STATE}: it is not ready any more; {FENCED}: the epoch is old
local Hooks = require 'hooks'
local Leader = require 'lib.leader'
local Parking = require 'lib.parking'

local newest_epoch, pending = KEYS[8], KEYS[9]
local epoch = ARGV[3]
local count = (#ARGV - 3) / 3
local function request(n)
  -- `digest` is made of the task's requirements. `reason` is '' if it only waits for a slot.
  local id, digest, reason = unpack(ARGV, 3 * n + 1, 3 * n + 3)
  return KEYS[9 + n], id, digest, reason
end

local is_stale_leader = Leader.reject_if_stale(newest_epoch, epoch)
local has_reason = {}

local function park(task, id, digest, reason)
  if is_stale_leader then
    return { 'FENCED' }
  end
  local score = redis.call('ZSCORE', pending, id)
  redis.call('ZREM', pending, id)
  if not score or hmget(task, 'status') ~= 'PENDING' then
    return { 'STALE_STATE' }
  end
  local wait_queue = 'agents:' .. digest .. ':' .. Hooks.turn.lane(score)
  redis.call('HDEL', task, 'waiting', 'waitingIds')
  redis.call('ZREM', space .. 'tasks:unplaceable', id)
  Parking.park(task, id, wait_queue, score, 0)
  if not has_reason[wait_queue] then
    redis.call('HSET', Parking.reasons, wait_queue, reason)
    has_reason[wait_queue] = true
  end
  return { 'OK', wait_queue }
end

local answers = {}
for n = 1, count do
  answers[n] = park(request(n))
end
return answers
