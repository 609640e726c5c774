-- silence_problem: begins or ends a silence. A scan that has begun is not stored, because it has not read this change.
-- KEYS  8 problems
-- ARGV  3 the field of the silence  4 for how many ms; 0 ends it
-- Returns OK; SAME: there was none to end
local Time = require 'lib.time'

if ARGV[4] ~= '0' then
  redis.call('HSET', KEYS[8], ARGV[3], Time.iso(Time.now + ARGV[4]))
elseif redis.call('HDEL', KEYS[8], ARGV[3]) == 0 then
  return 'SAME'
end
redis.call('HINCRBY', KEYS[8], 'version', 1)
return 'OK'
