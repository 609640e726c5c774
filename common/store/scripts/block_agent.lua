-- block_agent: stops giving new tasks to an agent, until it is resumed or for a limited time.
-- Returns OK; SAME: nothing changed
local Time = require 'lib.time'

-- `action` is 'drain', 'resume' or 'quarantine'.
local drained, quarantined = KEYS[8], KEYS[9]
local agent, action, quarantine_ms = ARGV[3], ARGV[4], ARGV[5]

local changed
if action == 'drain' then
  changed = redis.call('SADD', drained, agent)
elseif action == 'resume' then
  changed = redis.call('SREM', drained, agent) + redis.call('ZREM', quarantined, agent)
else
  redis.call('ZREMRANGEBYSCORE', quarantined, '-inf', Time.now)
  redis.call('ZADD', quarantined, Time.now + tonumber(quarantine_ms), agent)
  changed = 1
end
return changed > 0 and 'OK' or 'SAME'
