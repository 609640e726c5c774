-- discard: moves a bundle to the trash, unless it was renewed while the caller looked for its users.
-- Returns nothing
local Time = require 'lib.time'

local stored, used, trash, lost, owners, searched, timed = unpack(KEYS, 8, 14)
local bundle, unused_since_ms = ARGV[3], tonumber(ARGV[4])

local last_use, object = redis.call('ZSCORE', used, bundle), redis.call('HGET', stored, bundle)
if last_use and tonumber(last_use) <= unused_since_ms then
  redis.call('ZREM', used, bundle)
  redis.call('HDEL', owners, bundle)
  redis.call('SREM', searched, bundle)
  redis.call('SREM', timed, bundle)
  if object then
    redis.call('HDEL', stored, bundle)
    redis.call('ZADD', trash, Time.now_text, object)
    redis.call('SREM', lost, object)
  end
end
