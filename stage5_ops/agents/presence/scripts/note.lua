-- note: sets fields in the lease of a joined agent, and lets schedulers read it again.
-- KEYS    8 the agent's lease  9 joined:leases  10, 11 as in `renew`; not used
-- ARGV    3 boot, or '' for any  4 when its lease must end (ms), or '' for any time
--         then: field, value, ...
-- Returns OK; STALE_STATE: there is no such lease, or it was renewed
local boot, expiry = redis.call('HGET', KEYS[8], 'boot'), tonumber(redis.call('ZSCORE', KEYS[9], by))
if not boot or not expiry or ARGV[3] ~= '' and boot ~= ARGV[3] or ARGV[4] ~= '' and expiry ~= tonumber(ARGV[4]) then
  return 'STALE_STATE'
end
redis.call('HSET', KEYS[8], unpack(ARGV, 5))
-- Schedulers read an agent again when its score has changed. A millisecond later is on the safe side.
redis.call('ZADD', KEYS[9], expiry + 1, by)
return 'OK'
