-- announce: a scheduler or task-manager stores its version and features, for a limited time.
-- Returns the features that are in use. With `watches_clock`, two values come before them: the time (ms), and 1 if
--         clock_chores has something to do, else 0
local Clock = require 'lib.clock'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- `announcement` is JSON (see Features.announce). `watches_clock` is optional.
local processes, used_features = KEYS[8], KEYS[9]
local ttl_ms, announcement, watches_clock = ARGV[3], ARGV[4], ARGV[5]

-- An expired announcement still shows that a process which can't reach Redis is ours (common/startup/neighbours.py).
local KEPT_MS = 24 * 3600 * 1000

Tools.allow_when_full()
local announced = redis.call('HGETALL', processes)
for i = 1, #announced, 2 do
  if (tonumber(decoded(announced[i + 1]).expires) or 0) <= Time.now - KEPT_MS then
    redis.call('HDEL', processes, announced[i])
  end
end
if ttl_ms == '0' then
  redis.call('HDEL', processes, by)
else
  redis.call('HSET', processes, by, string.format('{"expires":%d,', Time.now + ttl_ms) .. string.sub(announcement, 2))
end
local used = redis.call('SMEMBERS', used_features)
if watches_clock then
  local waits, back = Clock.note_clock(true)
  return { Time.now_text, (back or not waits and Clock.due_deletions(1)[1]) and 1 or 0, unpack(used) }
end
return used
