-- reachable: notes that joined agents can reach the server now: a task-api, a task-manager and Redis work.
-- KEYS    8 joined:gateway  9 joined:leases  10 agents:seen
-- ARGV    3 a gap of so many ms is an outage  4 the fewest ms between two writes
--         5 outages that are fewer ms apart have one beginning
-- Returns OK; SAME: there is nothing to write
local Time = require 'lib.time'

local gap = Time.now - (tonumber(redis.call('HGET', KEYS[8], 'until')) or 0)
if gap >= 0 and gap < tonumber(ARGV[4]) or redis.call('EXISTS', KEYS[9]) == 0 and redis.call('EXISTS', KEYS[10]) == 0 then
  return 'SAME'
end
-- A full Redis refuses nothing after a script's first write, and deleting is always allowed.
redis.call('HDEL', KEYS[8], 'until')
-- A clock that was set back counts as an outage, too.
if gap < 0 or gap > tonumber(ARGV[3]) then
  local last = redis.call('HMGET', KEYS[8], 'since', 'before')
  if gap < Time.now and (not last[2] or Time.now - gap - (tonumber(last[1]) or 0) > tonumber(ARGV[5])) then
    redis.call('HSET', KEYS[8], 'before', string.format('%d', Time.now - gap))
  end
  redis.call('HSET', KEYS[8], 'since', Time.now_text)
end
redis.call('HSET', KEYS[8], 'until', Time.now_text)
return 'OK'
