-- register: registers a member's boot in a group, for a limited time. Expired members are removed.
-- Returns OK; FENCED: a later boot is registered
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- `info` is JSON. `mode` is 'new': replaces any other boot, or 'again': leaves a later boot alone.
local members, infos, channel = KEYS[8], KEYS[9], KEYS[10]
local ttl_ms, boot, info, mode = tonumber(ARGV[3]), ARGV[4], ARGV[5], ARGV[6]

local stored = redis.call('HGET', infos, by)
local its_boot = stored and decoded(stored).boot
if mode == 'again' and its_boot and its_boot ~= boot then
  return 'FENCED'
end

local changed = stored ~= info or not redis.call('ZSCORE', members, by)
for _, member in ipairs(redis.call('ZRANGEBYSCORE', members, '-inf', Time.now, 'LIMIT', 0, 200)) do
  redis.call('ZREM', members, member)
  redis.call('HDEL', infos, member)
  changed = true
end
Tools.allow_when_full()
redis.call('ZADD', members, Time.now + ttl_ms, by)
redis.call('HSET', infos, by, info)
if changed then
  redis.call('PUBLISH', channel, by)
end
return 'OK'
