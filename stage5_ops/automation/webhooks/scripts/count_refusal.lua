-- count_refusal: counts a refused request, and says when the audit log gets an entry for those counted so far.
-- The limits are in Redis, so they hold for any number of task-apis, task-managers and addresses.
-- KEYS    8 hook:<job>:audit, or hooks:audit if the request names no hook  9 hooks:audit
-- ARGV    3 the least time between two entries for KEYS[8] (ms)  4 the most entries in an hour, for all together
--         5 how long to keep the counts (ms)
-- Returns the number of requests for a new entry; 0 if none may be written now
local Time = require 'lib.time'

local HOUR = 3600000
local count = redis.call('HINCRBY', KEYS[8], 'count', 1)
redis.call('PEXPIRE', KEYS[8], ARGV[5])
if Time.now < (tonumber(redis.call('HGET', KEYS[8], 'due')) or 0) then
  return 0
end
if Time.now >= (tonumber(redis.call('HGET', KEYS[9], 'hourEnds')) or 0) then
  redis.call('HSET', KEYS[9], 'hourEnds', string.format('%.0f', Time.now + HOUR), 'entries', '0')
  redis.call('PEXPIRE', KEYS[9], ARGV[5])
end
if redis.call('HINCRBY', KEYS[9], 'entries', 1) > tonumber(ARGV[4]) then
  return 0
end
redis.call('HSET', KEYS[8], 'count', '0', 'due', string.format('%.0f', Time.now + tonumber(ARGV[3])))
return count
