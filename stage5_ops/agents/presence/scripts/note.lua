-- note: sets fields in the lease of a joined agent, and lets schedulers read it again.
-- Returns OK; STALE_STATE: there is no such lease, or it was renewed

-- `expiries` is joined:leases. The lease must have this boot and expiry (ms); '' for any.
local lease, expiries = KEYS[8], KEYS[9]
local seen_boot, seen_expiry = ARGV[3], ARGV[4]
local fields_and_values = { unpack(ARGV, 5) }

local boot, expiry = redis.call('HGET', lease, 'boot'), tonumber(redis.call('ZSCORE', expiries, by))
if not boot or not expiry or seen_boot ~= '' and boot ~= seen_boot
  or seen_expiry ~= '' and expiry ~= tonumber(seen_expiry) then
  return 'STALE_STATE'
end
redis.call('HSET', lease, unpack(fields_and_values))
-- Schedulers read an agent again when its score has changed. A millisecond later is on the safe side.
redis.call('ZADD', expiries, expiry + 1, by)
return 'OK'
