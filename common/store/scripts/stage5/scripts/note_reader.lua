-- note_reader: somebody reads the log of a task, so its joined agent should send output at once for a while.
-- Returns OK: the agent's poll was woken; SAME: that is not needed
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- `expiries` is joined:leases. Up to `small_fleet` agents always send at once.
local task, lease_prefix, expiries, wakeups = unpack(KEYS, 8, 11)
local small_fleet, watched_ms = tonumber(ARGV[3]), tonumber(ARGV[4])

if redis.call('ZCARD', expiries) <= small_fleet then
  return 'SAME'
end
local status, agent = hmget(task, 'status', 'agent')
if status ~= 'RUNNING' or not agent then
  return 'SAME'
end
local joined, watched_until = hmget(lease_prefix .. agent, 'joined', 'watchedUntil')
if not joined then
  return 'SAME'
end
Tools.skip_disk()
redis.call('HSET', lease_prefix .. agent, 'watchedUntil', string.format('%d', Time.now + watched_ms))
if (tonumber(watched_until) or 0) > Time.now then
  return 'SAME'
end
redis.call('XADD', wakeups, 'MAXLEN', '~', 1000, '*', 'agents', agent)
return 'OK'
