-- end_repair: records that all items of a repair have ended, and removes the oldest ended repairs.
-- Returns OK
local Time = require 'lib.time'

local repair, running, all = unpack(KEYS, 8, 10)
local failed_followers, follower_failures = ARGV[3], ARGV[4] -- Their count, and a list as JSON.

local KEPT = 50

local digest = hmget(repair, 'digest')
if digest and redis.call('HSETNX', repair, 'finishedAt', Time.stamp) == 1 then
  redis.call('HSET', repair, 'failedFollowers', failed_followers, 'followerFailures', follower_failures)
  redis.call('HDEL', running, digest)
end
for _, id in ipairs(redis.call('ZRANGE', all, 0, -KEPT - 1)) do
  local old = space .. 'repair:' .. id
  if old ~= repair and hmget(old, 'finishedAt') then
    redis.call('UNLINK', old)
    redis.call('ZREM', all, id)
  end
end
return 'OK'
