-- note_invalid: keeps the newest deliveries that got 200 although a value was invalid, for the list of problems.
-- KEYS    8 hooks:invalid
-- ARGV    3 <job>:<digest>  4 how many to keep  5 for how long (ms)
-- Returns OK
local Time = require 'lib.time'

redis.call('ZADD', KEYS[8], string.format('%.0f', Time.now), ARGV[3])
redis.call('ZREMRANGEBYRANK', KEYS[8], 0, -tonumber(ARGV[4]) - 1)
redis.call('PEXPIRE', KEYS[8], ARGV[5])
return 'OK'
