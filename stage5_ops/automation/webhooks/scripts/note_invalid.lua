-- note_invalid: keeps the newest deliveries that got 200 although a value was invalid, for the list of problems.
-- Returns OK
local Time = require 'lib.time'

-- `delivery` is <job>:<digest>.
local invalid = KEYS[8]
local delivery, most, kept_ms = unpack(ARGV, 3, 5)

redis.call('ZADD', invalid, string.format('%.0f', Time.now), delivery)
redis.call('ZREMRANGEBYRANK', invalid, 0, -tonumber(most) - 1)
redis.call('PEXPIRE', invalid, kept_ms)
return 'OK'
