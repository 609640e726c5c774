-- forget: removes a joined agent's boot from those that schedulers see, after it has stopped or was lost.
-- KEYS    8 the agent's lease  9 joined:leases  10 joined:boots  11 joined:heartbeats
-- ARGV    3 boot  4 when its lease ended according to the caller (ms), or ''
-- Returns OK; STALE_STATE: this boot has the lease or has renewed it since, or another boot has come
local listed = decoded(redis.call('HGET', KEYS[10], by) or '{}').boot
if listed and listed ~= ARGV[3] or redis.call('HGET', KEYS[8], 'boot') == ARGV[3]
  or ARGV[4] ~= '' and tonumber(redis.call('ZSCORE', KEYS[9], by)) ~= tonumber(ARGV[4]) then
  return 'STALE_STATE'
end
redis.call('ZREM', KEYS[9], by)
redis.call('HDEL', KEYS[10], by)
redis.call('HDEL', KEYS[11], by)
return 'OK'
