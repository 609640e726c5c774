-- Notices when the clock of Redis jumps, and keeps data that a wrong clock would delete.
-- The hash `clock` has, in ms: `seen`, its last known time; `from` and `to` of the last `jump`; `keepUntil`; `doubtUntil`;
-- and `back`, the length of a step back whose timers are not reset yet (clock_chores.lua).
local Time = require 'lib.time'

local clock_key, DAY, SMALL_STEP = space .. 'clock', 86400000, 60000

-- Compares the clock with its last known time. Returns whether deletion has to wait, and whether timers have to be reset.
-- Without `first`, it does nothing in a store where no process watches the clock.
local function note_clock(first)
  local seen_text, keep_text, back, doubt_until = hmget(clock_key, 'seen', 'keepUntil', 'back', 'doubtUntil')
  local seen, keep_until = tonumber(seen_text), tonumber(keep_text) or 0
  local step = seen and Time.now - seen or 0
  if step > DAY or step < -SMALL_STEP then
    -- Delete first: a full Redis allows a deletion, and then refuses none of the script's further writes.
    redis.call('HDEL', clock_key, 'seen', 'back', 'resetUntil')
    keep_until, back = step > 0 and Time.now + DAY or math.max(0, keep_until + step), step < 0
    redis.call('HSET', clock_key, 'seen', Time.now_text, 'jump', back and 'back' or 'gap', 'from', seen_text,
      'to', Time.now_text, 'keepUntil', keep_until, unpack(back and { 'back', -step } or {}))
  elseif first and not seen or math.abs(step) >= 5000 then
    redis.pcall('HDEL', clock_key, 'seen')
    redis.pcall('HSET', clock_key, 'seen', Time.now_text)
  end
  if math.abs(step) > SMALL_STEP then
    -- `doubtUntil` is late enough for a process to measure whether this time has really passed.
    redis.pcall('HSET', clock_key, 'doubtUntil', step > 0 and Time.now + 10000 or (tonumber(doubt_until) or 0) + step)
  end
  return keep_until > Time.now, back
end

-- Returns whether a jump ahead may have ended leases on which their agents still count.
local function leases_in_doubt()
  note_clock()
  return (tonumber(hmget(clock_key, 'doubtUntil')) or 0) > Time.now
end

-- Returns by how many ms the clock is known to have jumped ahead since this time (ms).
local function jumped_since(time)
  local jump, from, to = hmget(clock_key, 'jump', 'from', 'to')
  return jump == 'ahead' and time < tonumber(to) and to - from or 0
end

-- Returns whether nothing may be deleted for its age, because the clock may be wrong.
local function deletion_waits()
  return (note_clock())
end

-- Like PEXPIRE, for keys that must survive a wrong clock. Redis would delete them at the moment of the jump.
local function delete_after(key, ms)
  redis.call('PERSIST', key)
  redis.call('ZADD', space .. 'clock:deletions', Time.now + ms, string.sub(key, #space + 1))
end

-- Returns the names of up to `most` keys of `delete_after` whose time is over.
local function due_deletions(most)
  return redis.call('ZRANGEBYSCORE', space .. 'clock:deletions', '-inf', Time.now, 'LIMIT', 0, most)
end

-- Makes the members of a sorted set due now that would be due within `ms` after the time `from`.
local function make_due(key, from, ms)
  for _, member in ipairs(redis.call('ZRANGEBYSCORE', key, math.max(Time.now, from), ms and from + ms or '+inf')) do
    redis.call('ZADD', key, Time.now_text, member)
  end
end

-- Lets a key expire in `ms` at the latest.
local function shorten(key, ms)
  if redis.call('PTTL', key) > ms then
    redis.call('PEXPIRE', key, ms)
  end
end

return {
  clock_key = clock_key, SMALL_STEP = SMALL_STEP, note_clock = note_clock, leases_in_doubt = leases_in_doubt,
  jumped_since = jumped_since, deletion_waits = deletion_waits, delete_after = delete_after,
  due_deletions = due_deletions, make_due = make_due, shorten = shorten,
}
