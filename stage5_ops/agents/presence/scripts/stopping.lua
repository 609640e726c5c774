-- stopping: lets the renewals of the next moments grant long leases, if an agent with tasks needs one for a restart.
-- Returns the number of such agents
local Time = require 'lib.time'

-- `expiries` is joined:leases. A lease with `enough_ms` left needs no renewal.
local gateway, expiries, lease_prefix = unpack(KEYS, 8, 10)
local long_ms, enough_ms = ARGV[3], tonumber(ARGV[4])

local awaited = 0
for _, agent in ipairs(redis.call('ZRANGEBYSCORE', expiries, Time.now, Time.now + enough_ms)) do
  local lease = lease_prefix .. agent
  if redis.call('EXISTS', lease .. ':tasks') == 1 then
    local boot, silent, revoked = unpack(redis.call('HMGET', lease, 'boot', 'silent', 'revoked'))
    if boot and not silent and not revoked then
      awaited = awaited + 1
    end
  end
end
if awaited > 0 then
  -- A full Redis refuses nothing after a script's first write, and deleting is always allowed.
  redis.call('HDEL', gateway, 'stopping')
  redis.call('HSET', gateway, 'stopping', Time.now_text, 'stoppingLeaseMs', long_ms)
end
return awaited
