-- migration_lock: takes, renews or releases the lock for migrations. A renewal can also store the format's number.
-- Returns OK; CONFLICT: the caller does not have the lock
local Tools = require 'lib.tools'

-- `action` is take, renew or release. `format`, `goal` and `feature` are optional.
local lock, format_key, used_features = KEYS[8], KEYS[9], KEYS[10]
local action, token, ttl_ms, format, goal, feature = unpack(ARGV, 3, 8)

local holder = redis.call('GET', lock)
if holder ~= token and (holder or action ~= 'take') then
  return 'CONFLICT'
end
if action == 'release' then
  redis.call('DEL', lock)
  return 'OK'
end
Tools.allow_when_full()
redis.call('SET', lock, token, 'PX', ttl_ms)
if format then
  redis.call('HSET', format_key, 'number', format, 'goal', goal)
  redis.call('SADD', used_features, feature)
  if format == goal then
    redis.call('HDEL', format_key, 'goal')
  end
end
return 'OK'
