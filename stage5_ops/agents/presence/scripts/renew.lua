-- renew: a joined agent's boot renews its lease, and stores its heartbeat. One script, because each write is synced.
-- Returns {OK, the length of the lease (ms), its field `failing`, the number of joined agents, the servers' records,
--          the usual length of the lease (ms)}
--         {FENCED}: another boot has the lease, it has expired, or this boot was evicted
local Agents = require 'lib.agents'
local Time = require 'lib.time'

-- `expiries` is joined:leases. `new_ttl` is in ms; without it the lease keeps its length. `unready` is why the agent is
-- unready; it and `heartbeat` may be ''.
local lease, expiries, boots, heartbeats, evicted, seen_agents, servers, gateway = unpack(KEYS, 8, 15)
local boot, new_ttl, reports_readiness = ARGV[3], tonumber(ARGV[4]), ARGV[5] == '1'
local unready, heartbeat = ARGV[6], ARGV[7]
-- For so many ms after a call of stopping.lua, renewals grant long leases.
local STOPPING_FOR = 10000
-- For so many ms after a call of overloaded.lua, leases are STRETCH times as long. Renewals go first, but a large fleet
-- has so many that they can still be late.
local OVERLOADED_FOR = 10000
local STRETCH = 3
local LARGE_FLEET = 100

local holder, silent, was_unready, stalled_until, granted_ttl, failing, ttl_before =
  unpack(redis.call('HMGET', lease, 'boot', 'silent', 'unready', 'stalledUntil', 'leaseMs', 'failing', 'usualMs'))
local ttl = new_ttl or tonumber(ttl_before or granted_ttl)
if holder ~= boot or not ttl or redis.call('ZSCORE', evicted, boot) then
  return { 'FENCED' }
end
local usual_ttl = tonumber(ttl_before) or ttl
local stopping, long_ttl, stretched = unpack(redis.call('HMGET', gateway, 'stopping', 'stoppingLeaseMs', 'stretched'))
if stretched and math.abs(Time.now - stretched) < OVERLOADED_FOR and redis.call('ZCARD', expiries) > LARGE_FLEET then
  ttl = math.max(ttl, STRETCH * usual_ttl)
end
if stopping and math.abs(Time.now - stopping) < STOPPING_FOR then
  ttl = math.max(ttl, tonumber(long_ttl))
end
if ttl_before then
  -- A lease must never end sooner than an earlier answer promised, because this answer may get lost. So none is cut.
  ttl = math.max(ttl, math.min(redis.call('PTTL', lease), tonumber(granted_ttl)))
end
-- First, because renewing must work while Redis is full, and it refuses nothing after a script's first write.
redis.call('PEXPIRE', lease, ttl)
if ttl_before or ttl > usual_ttl then
  redis.call('HSET', lease, 'leaseMs', ttl, 'usualMs', usual_ttl)
  if ttl == usual_ttl then
    redis.call('HDEL', lease, 'usualMs')
  end
end
local stalled = unready == '' and (tonumber(stalled_until) or 0) > Time.now
local changed = silent or reports_readiness and not stalled and unready ~= (was_unready or '')
if changed then
  redis.call('HDEL', lease, 'silent', 'unready', 'unreadyId')
  if unready ~= '' then
    redis.call('HSET', lease, 'unready', unready)
  end
end
-- Schedulers read an agent again when its score has changed.
local expiry = Time.now + ttl
if tonumber(redis.call('ZSCORE', expiries, by)) == expiry then
  expiry = expiry + 1
end
redis.call('ZADD', expiries, expiry, by)
local listed = decoded(redis.call('HGET', boots, by) or '{}')
if listed.boot ~= boot or listed.lease ~= ttl then
  -- A copy, because schedulers need it after an outage, when the lease has ended.
  local info, task_fields, users, untrusted = unpack(redis.call('HMGET', lease, 'info', 'fields', 'users', 'untrusted'))
  redis.call('HSET', boots, by, cjson.encode({ boot = boot, lease = ttl, info = info or '',
    abilities = { fields = task_fields or '', users = users or nil, untrusted = untrusted or nil } }))
  redis.call('HDEL', heartbeats, by)
  changed = changed or listed.boot ~= boot
end
-- A leader without tasks looks at the agents less often.
if changed and redis.call('LLEN', space .. 'bell:pending') == 0 then
  redis.call('LPUSH', space .. 'bell:pending', 1)
end
if heartbeat ~= '' then
  redis.call('HSET', heartbeats, by, heartbeat)
end
redis.call('HSET', seen_agents, by, Agents.seen_entry(lease))
return { 'OK', ttl, failing or '', redis.call('ZCARD', expiries), redis.call('HVALS', servers), usual_ttl }
