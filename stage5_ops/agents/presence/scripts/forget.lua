-- forget: removes a joined agent's boot from those that schedulers see, after it has stopped or was lost.
-- Returns OK; STALE_STATE: this boot has the lease or has renewed it since, or another boot has come

-- `expiries` is joined:leases. `seen_expiry` is when the lease ended according to the caller (ms), or ''.
local lease, expiries, boots, heartbeats = unpack(KEYS, 8, 11)
local boot, seen_expiry = ARGV[3], ARGV[4]

local listed = decoded(redis.call('HGET', boots, by) or '{}').boot
if listed and listed ~= boot or redis.call('HGET', lease, 'boot') == boot
  or seen_expiry ~= '' and tonumber(redis.call('ZSCORE', expiries, by)) ~= tonumber(seen_expiry) then
  return 'STALE_STATE'
end
redis.call('ZREM', expiries, by)
redis.call('HDEL', boots, by)
redis.call('HDEL', heartbeats, by)
return 'OK'
