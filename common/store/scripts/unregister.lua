-- unregister: removes a member from its group, if it is registered by this boot.
-- Returns OK; FENCED: another boot is registered

local members, infos, channel = KEYS[8], KEYS[9], KEYS[10]
local boot = ARGV[3]

if decoded(redis.call('HGET', infos, by)).boot ~= boot then
  return 'FENCED'
end
redis.call('ZREM', members, by)
redis.call('HDEL', infos, by)
redis.call('PUBLISH', channel, by)
return 'OK'
