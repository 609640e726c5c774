-- evict: the leading scheduler ends the lease of an agent's boot. This boot can't renew it, or get another one.
-- Returns OK; SAME: evicted before; FENCED: the epoch is old
local Leader = require 'lib.leader'
local Time = require 'lib.time'

local newest_epoch, lease, evicted = KEYS[8], KEYS[9], KEYS[10]
local epoch, boot, remember_ms = ARGV[3], ARGV[4], tonumber(ARGV[5])

if Leader.reject_if_stale(newest_epoch, epoch) then
  return 'FENCED'
end
redis.call('ZREMRANGEBYSCORE', evicted, '-inf', Time.now)
local known = redis.call('ZADD', evicted, Time.now + remember_ms, boot) == 0
if redis.call('HGET', lease, 'boot') == boot then
  redis.call('DEL', lease)
end
return known and 'SAME' or 'OK'
