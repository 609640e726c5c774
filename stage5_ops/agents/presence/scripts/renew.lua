-- renew: a joined agent's boot renews its lease, and stores its heartbeat. One script, because each write is synced.
-- KEYS    8 the agent's lease  9 joined:leases  10 joined:boots  11 joined:heartbeats  12 agents:evicted  13 agents:seen
-- ARGV    3 boot  4 for how many ms  5 '1' if the next one is given  6 why it is unready, or ''  7 its heartbeat, or ''
-- Returns OK; FENCED: another boot has the lease, it has expired, or this boot was evicted
local Agents = require 'lib.agents'
local Time = require 'lib.time'

local boot, ttl = ARGV[3], tonumber(ARGV[4])
local lease = redis.call('HMGET', KEYS[8], 'boot', 'silent', 'unready', 'stalledUntil')
if lease[1] ~= boot or redis.call('ZSCORE', KEYS[12], boot) then
  return 'FENCED'
end
-- First, because renewing must work while Redis is full, and it refuses nothing after a script's first write.
redis.call('PEXPIRE', KEYS[8], ttl)
local stalled = ARGV[6] == '' and (tonumber(lease[4]) or 0) > Time.now
local changed = lease[2] or ARGV[5] == '1' and not stalled and ARGV[6] ~= (lease[3] or '')
if changed then
  redis.call('HDEL', KEYS[8], 'silent', 'unready', 'unreadyId')
  if ARGV[6] ~= '' then
    redis.call('HSET', KEYS[8], 'unready', ARGV[6])
  end
end
-- Schedulers read an agent again when its score has changed.
local expiry = Time.now + ttl
if tonumber(redis.call('ZSCORE', KEYS[9], by)) == expiry then
  expiry = expiry + 1
end
redis.call('ZADD', KEYS[9], expiry, by)
local listed = decoded(redis.call('HGET', KEYS[10], by) or '{}')
if listed.boot ~= boot or listed.lease ~= ttl then
  -- A copy, because schedulers need it after an outage, when the lease has ended.
  local about = redis.call('HMGET', KEYS[8], 'info', 'fields', 'users', 'untrusted')
  redis.call('HSET', KEYS[10], by, cjson.encode({ boot = boot, lease = ttl, info = about[1] or '',
    abilities = { fields = about[2] or '', users = about[3] or nil, untrusted = about[4] or nil } }))
  redis.call('HDEL', KEYS[11], by)
  changed = true
end
-- A leader without tasks looks at the agents less often.
if changed and redis.call('LLEN', space .. 'bell:pending') == 0 then
  redis.call('LPUSH', space .. 'bell:pending', 1)
end
if ARGV[7] ~= '' then
  redis.call('HSET', KEYS[11], by, ARGV[7])
end
redis.call('HSET', KEYS[13], by, Agents.seen_entry(KEYS[8]))
return 'OK'
