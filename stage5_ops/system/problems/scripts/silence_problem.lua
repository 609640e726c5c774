-- silence_problem: begins or ends a silence. A scan that has begun is not stored, because it has not read this change.
-- Returns OK; SAME: there was none to end
local Time = require 'lib.time'

-- A length of 0 ends the silence.
local problems, silence_field, length_ms = KEYS[8], ARGV[3], ARGV[4]

if length_ms ~= '0' then
  redis.call('HSET', problems, silence_field, Time.iso(Time.now + length_ms))
elseif redis.call('HDEL', problems, silence_field) == 0 then
  return 'SAME'
end
redis.call('HINCRBY', problems, 'version', 1)
return 'OK'
