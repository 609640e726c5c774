-- count_refusal: counts a refused request, and says when the audit log gets an entry for those counted so far.
-- The limits are in Redis, so they hold for any number of task-apis, task-managers and addresses.
-- Returns the number of requests for a new entry; 0 if none may be written now
local Time = require 'lib.time'

-- `all_hooks` is hooks:audit. `hook` is hook:<job>:audit, or also hooks:audit if the request names no hook.
local hook, all_hooks = KEYS[8], KEYS[9]
-- Two entries for `hook` are at least `pause_ms` apart. `most_per_hour` counts the entries of all hooks.
local pause_ms, most_per_hour, kept_ms = unpack(ARGV, 3, 5)

local HOUR = 3600000
local count = redis.call('HINCRBY', hook, 'count', 1)
redis.call('PEXPIRE', hook, kept_ms)
if Time.now < (tonumber(redis.call('HGET', hook, 'due')) or 0) then
  return 0
end
if Time.now >= (tonumber(redis.call('HGET', all_hooks, 'hourEnds')) or 0) then
  redis.call('HSET', all_hooks, 'hourEnds', string.format('%.0f', Time.now + HOUR), 'entries', '0')
  redis.call('PEXPIRE', all_hooks, kept_ms)
end
if redis.call('HINCRBY', all_hooks, 'entries', 1) > tonumber(most_per_hour) then
  return 0
end
redis.call('HSET', hook, 'count', '0', 'due', string.format('%.0f', Time.now + tonumber(pause_ms)))
return count
