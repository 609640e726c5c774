-- discard: moves a bundle to the trash, unless it was renewed while the caller looked for its users.
-- KEYS    8 stored  9 used  10 trash  11 lost  12 owners
-- ARGV    3 the bundle's id  4 the latest time of its last use (ms)
-- Returns nothing
local Time = require 'lib.time'

local used, name = redis.call('ZSCORE', KEYS[9], ARGV[3]), redis.call('HGET', KEYS[8], ARGV[3])
if used and tonumber(used) <= tonumber(ARGV[4]) then
  redis.call('ZREM', KEYS[9], ARGV[3])
  redis.call('HDEL', KEYS[12], ARGV[3])
  if name then
    redis.call('HDEL', KEYS[8], ARGV[3])
    redis.call('ZADD', KEYS[10], Time.now_text, name)
    redis.call('SREM', KEYS[11], name)
  end
end
