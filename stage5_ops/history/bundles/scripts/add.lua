-- add: makes an object the current one of its bundle. An earlier object goes to the trash.
-- Returns nothing
local Time = require 'lib.time'

local stored, used, trash, lost, owners = unpack(KEYS, 8, 12)
-- An object that was only found in the archive replaces only a lost one, and undoes no deletion.
local bundle, object, only_found = ARGV[3], ARGV[4], ARGV[5] == '1'

local old = redis.call('HGET', stored, bundle)
if old == object then
  return
end
local repairs = old and redis.call('SISMEMBER', lost, old) == 1
if only_found and not repairs and (old or redis.call('ZSCORE', trash, object)) then
  redis.call('ZADD', trash, 'NX', Time.now_text, object)
  return
end
redis.call('HSET', stored, bundle, object)
redis.call('ZADD', used, Time.now_text, bundle)
redis.call('ZREM', trash, object)
if old then
  redis.call('ZADD', trash, Time.now_text, old)
  redis.call('SREM', lost, old)
elseif redis.call('EXISTS', space .. 'projects:all') == 1 then
  -- Without an entry it would belong to default.
  redis.call('HSET', owners, bundle, '')
end
