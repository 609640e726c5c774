-- announce: a scheduler or task-manager stores its version and features, for a limited time.
-- KEYS    8 features:processes  9 features:used  10 leader:epoch
-- ARGV    3 for how many ms  4 what it announces, as JSON (see Features.announce)  5 '1' to watch the clock (optional)
-- Returns the features that are in use. With ARGV[5], two values come before them: the time (ms), and 1 if
--         clock_chores has something to do, else 0
local Clock = require 'lib.clock'
local Leader = require 'lib.leader'
local Time = require 'lib.time'

local announced = redis.call('HGETALL', KEYS[8])
for i = 1, #announced, 2 do
  if (tonumber(decoded(announced[i + 1]).expires) or 0) <= Time.now then
    redis.call('HDEL', KEYS[8], announced[i])
  end
end
if ARGV[3] == '0' then
  redis.call('HDEL', KEYS[8], by)
else
  redis.call('HSET', KEYS[8], by, string.format('{"expires":%d,', Time.now + ARGV[3]) .. string.sub(ARGV[4], 2))
end
local used = redis.call('SMEMBERS', KEYS[9])
if #used > 0 then
  -- Again, in case an operator has deleted the epoch.
  Leader.fence_silent_leaders(KEYS[10])
end
if ARGV[5] then
  local waits, back = Clock.note_clock(true)
  return { Time.now_text, (back or not waits and Clock.due_deletions(1)[1]) and 1 or 0, unpack(used) }
end
return used
