-- note_reader: somebody reads the log of a task, so its agent should send output at once for a while.
-- Returns OK: a joined agent's poll was woken; SAME: that is not needed
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- `expiries` is joined:leases. Up to `small_fleet` agents of each kind always send at once.
local task, lease_prefix, expiries, wakeups, printing, watched = unpack(KEYS, 8, 13)
local small_fleet, watched_ms = tonumber(ARGV[3]), tonumber(ARGV[4])

local paces_joined = redis.call('ZCARD', expiries) > small_fleet
local paces_direct = redis.call('ZCARD', printing) > small_fleet
if not paces_joined and not paces_direct then
  return 'SAME'
end
local status, agent = hmget(task, 'status', 'agent')
if status ~= 'RUNNING' or not agent then
  return 'SAME'
end
local joined, watched_until = hmget(lease_prefix .. agent, 'joined', 'watchedUntil')
Tools.skip_disk()
if not joined and paces_direct then
  redis.call('ZADD', watched, Time.now_text, agent)
end
if not joined or not paces_joined then
  return 'SAME'
end
redis.call('HSET', lease_prefix .. agent, 'watchedUntil', string.format('%d', Time.now + watched_ms))
if (tonumber(watched_until) or 0) > Time.now then
  return 'SAME'
end
redis.call('XADD', wakeups, 'MAXLEN', '~', 1000, '*', 'agents', agent)
return 'OK'
