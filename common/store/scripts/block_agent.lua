-- block_agent: stops giving new tasks to an agent, until it is resumed or for a limited time.
-- KEYS    8 agents:drained  9 agents:quarantined
-- ARGV    3 agent  4 'drain', 'resume' or 'quarantine'  5 for how many ms ('quarantine')
-- Returns OK; SAME: nothing changed
local Time = require 'lib.time'

local changed
if ARGV[4] == 'drain' then
  changed = redis.call('SADD', KEYS[8], ARGV[3])
elseif ARGV[4] == 'resume' then
  changed = redis.call('SREM', KEYS[8], ARGV[3]) + redis.call('ZREM', KEYS[9], ARGV[3])
else
  redis.call('ZREMRANGEBYSCORE', KEYS[9], '-inf', Time.now)
  redis.call('ZADD', KEYS[9], Time.now + tonumber(ARGV[5]), ARGV[3])
  changed = 1
end
return changed > 0 and 'OK' or 'SAME'
