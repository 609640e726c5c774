-- reachable: notes that joined agents can reach the server now: a task-api, a task-manager and Redis work.
-- Returns OK; SAME: there is nothing to write
local Time = require 'lib.time'

-- `expiries` is joined:leases. A gap of more than `outage_ms` is an outage, and outages within `merge_ms` have one
-- beginning. Two writes are at least `pause_ms` apart.
local gateway, expiries, seen_agents = unpack(KEYS, 8, 10)
local outage_ms, pause_ms, merge_ms = tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5])

local gap = Time.now - (tonumber(redis.call('HGET', gateway, 'until')) or 0)
if gap >= 0 and gap < pause_ms or redis.call('EXISTS', expiries) == 0 and redis.call('EXISTS', seen_agents) == 0 then
  return 'SAME'
end
-- A full Redis refuses nothing after a script's first write, and deleting is always allowed.
redis.call('HDEL', gateway, 'until')
-- A clock that was set back counts as an outage, too.
if gap < 0 or gap > outage_ms then
  local since, before = unpack(redis.call('HMGET', gateway, 'since', 'before'))
  if gap < Time.now and (not before or Time.now - gap - (tonumber(since) or 0) > merge_ms) then
    redis.call('HSET', gateway, 'before', string.format('%d', Time.now - gap))
  end
  redis.call('HSET', gateway, 'since', Time.now_text)
end
redis.call('HSET', gateway, 'until', Time.now_text)
return 'OK'
