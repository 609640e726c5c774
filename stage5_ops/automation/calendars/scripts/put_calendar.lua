-- put_calendar: creates or replaces a calendar. Repeating it changes nothing.
-- Its schedules get the new revision in the same step, so fire.lua refuses what the leader has decided with the old one.
-- The script finds out which schedules use it, so it builds their keys.
-- Returns {answer, '1' if it is new}
--         OK; SAME: it has this definition and source already; CONFLICT: it has another revision; NOT_FOUND: it was deleted
local History = require 'lib.history'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

-- `seen` is the revision that the caller saw: '' for any, '0' for none. `spec` is JSON, and `score` its score in
-- `calendars`. A `source` of '' leaves it as it is.
local calendar, used_by, calendars, schedules, schedule_prefix = unpack(KEYS, 8, 12)
local name, seen, spec, score, source = unpack(ARGV, 3, 7)

local KEPT = 1000
local old, old_spec, old_source = hmget(calendar, 'revision', 'spec', 'source')

-- Before the check of the revision, because the first of two equal calls has changed it.
if old and old_spec == spec and (source == '' or source == old_source) then
  return { 'SAME', '' }
elseif seen ~= '' and seen ~= (old or '0') then
  return { old and 'CONFLICT' or 'NOT_FOUND', '' }
end
if source ~= '' then
  redis.call('HSET', calendar, 'source', source)
end
if old and old_spec == spec then
  return { 'OK', '' }
end

-- Larger than all earlier revisions, even those of a deleted calendar with this name.
local revision = string.format('%.0f', math.max(Time.now, (tonumber(old) or 0) + 1))
redis.call('HSETNX', calendar, 'createdAt', Time.stamp)
redis.call('HSET', calendar, 'calendarId', name, 'revision', revision, 'spec', spec,
  'updatedAt', Time.stamp, 'updatedBy', by)
redis.call('ZADD', calendars, score, name)

local function in_seconds(ms)
  return (string.gsub(Time.iso(ms), '%.%d+Z$', 'Z'))
end

-- The new calendar decides from the schedule's next time on if that is due already, and otherwise from now on. So a due
-- run is not lost, and a day that becomes a working day does not make up for its past times.
local function follow(id)
  local schedule = schedule_prefix .. id
  local used, following, last, paused = hmget(schedule, 'calendar', 'next', 'last', 'paused')
  if used ~= name then
    -- Earlier releases deleted schedules without removing them from this set.
    redis.call('SREM', used_by, id)
    return
  end
  redis.call('HSET', schedule, 'calendarRevision', revision)
  if paused ~= 'true' then
    local from = math.min(Time.instant((string.gsub(following or '', 'Z$', '.000Z'))) or math.huge, Time.now + 1000)
    local before = in_seconds(from - 1000)
    last = last and last > before and last or before
    -- The leader computes the true next time at once.
    redis.call('HSET', schedule, 'since', last, 'last', last, 'next', in_seconds(from), 'looksAt', Time.now_text)
    redis.call('ZADD', schedules, Time.now_text, id)
  end
  redis.call('RPUSH', schedule .. ':history', '{"at":"' .. Time.stamp .. '","verb":"calendar","by":' .. History.author.json
    .. ',"calendar":"' .. name .. '","since":"' .. (last or '') .. '"}')
  redis.call('LTRIM', schedule .. ':history', -KEPT, -1)
end

for _, id in ipairs(redis.call('SMEMBERS', used_by)) do
  follow(id)
end
Queue.send_wakeup('bell:schedules')
return { 'OK', old and '' or '1' }
