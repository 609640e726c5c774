-- add: makes an object the one of its bundle. An earlier object goes to the trash.
-- KEYS    8 stored  9 used  10 trash  11 lost  12 owners
-- ARGV    3 the bundle's id  4 the object's name
--         5 1 if the object was only found in the archive: it replaces only a lost one, and undoes no deletion
-- Returns nothing
local Time = require 'lib.time'

local old = redis.call('HGET', KEYS[8], ARGV[3])
if old == ARGV[4] then
  return
end
local repairs = old and redis.call('SISMEMBER', KEYS[11], old) == 1
if ARGV[5] == '1' and not repairs and (old or redis.call('ZSCORE', KEYS[10], ARGV[4])) then
  redis.call('ZADD', KEYS[10], 'NX', Time.now_text, ARGV[4])
  return
end
redis.call('HSET', KEYS[8], ARGV[3], ARGV[4])
redis.call('ZADD', KEYS[9], Time.now_text, ARGV[3])
redis.call('ZREM', KEYS[10], ARGV[4])
if old then
  redis.call('ZADD', KEYS[10], Time.now_text, old)
  redis.call('SREM', KEYS[11], old)
elseif redis.call('EXISTS', space .. 'projects:all') == 1 then
  -- Without an entry it would belong to default.
  redis.call('HSET', KEYS[12], ARGV[3], '')
end
