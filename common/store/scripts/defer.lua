-- defer: stores why ready tasks can't run now. They stay PENDING, but can leave the queue for a while, so that the
-- tasks behind them are read. Such tasks are listed as unplaceable as long as this is repeated. That is for causes
-- that concern one task, like a failing strategy; `park` is for those that many tasks share.
-- Returns OK; FENCED: the epoch is old
local Leader = require 'lib.leader'
local Parking = require 'lib.parking'
local Time = require 'lib.time'

local newest_epoch, pending, delayed, unplaceable = unpack(KEYS, 8, 11)
local epoch = ARGV[3]
local count = (#ARGV - 3) / 4
local function request(n)
  -- The task leaves the queue for `aside` ms; with 0 it stays. `why` is JSON, and `why_ids` may be ''.
  local id, aside, why, why_ids = unpack(ARGV, 4 * n, 4 * n + 3)
  return KEYS[11 + n], id, tonumber(aside), why, why_ids
end

if Leader.reject_if_stale(newest_epoch, epoch) then
  return 'FENCED'
end
local NOTED_FOR = 30000
redis.call('ZREMRANGEBYSCORE', unplaceable, '-inf', Time.now - NOTED_FOR)
for n = 1, count do
  local task, id, aside, why, why_ids = request(n)
  if hmget(task, 'status') == 'PENDING' and redis.call('ZSCORE', pending, id) then
    redis.call('HSET', task, 'waiting', why)
    if why_ids ~= '' then
      redis.call('HSET', task, 'waitingIds', why_ids)
    end
    if aside > 0 then
      redis.call('ZREM', pending, id)
      Parking.leave(task, id)
      redis.call('ZADD', delayed, Time.now + aside, id)
      redis.call('ZADD', unplaceable, Time.now, id)
      redis.call('PEXPIRE', unplaceable, NOTED_FOR)
    end
  end
end
return 'OK'
