-- Creates and replaces schedules.
local History = require 'lib.history'
local Hooks = require 'hooks'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'

-- Returns the keys of a schedule, which begin at `k`. All schedules share the first two.
local function parse_keys(k)
  return { index = KEYS[k], outcomes = KEYS[k + 1], key = KEYS[k + 2], history = KEYS[k + 3] }
end

-- Returns a schedule to write, whose arguments begin at `at`. `seen` is the revision that the caller saw: '' for any, '0'
-- for none. `spec` and `paused` are JSON. Its times count from `since`, and it is checked at `looks_at` (ms) for the `next`
-- one; both are '' if there is none. A `source` of '' leaves it as it is. The last three are for the hooks.
local function parse(k, at)
  local new = parse_keys(k)
  new.id, new.seen, new.spec, new.digest, new.overlap, new.paused, new.since, new.next, new.looks_at, new.source,
    new.calendar, new.calendar_revision, new.admin = unpack(ARGV, at, at + 12)
  return new
end

-- Returns the waiting runs that keep their turn, and notes the others as skipped. A new pause drops all of them.
-- Times after `since` are dropped too, because the new definition decides about those.
local function keep_waiting(schedule, waiting, since, pauses)
  local kept = {}
  for time in string.gmatch(waiting or '', '%S+') do
    local written = string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*$', '%1-%2-%3T%4:%5:%6Z')
    local how = string.match(time, 'Z$') and '' or string.match(time, '%*$') and ',"backfill":true' or ',"manual":true'
    if pauses or how == '' and written > since then
      redis.call('RPUSH', schedule.history, '{"at":"' .. Time.stamp .. '","outcome":"skipped","time":"' .. written
        .. '"' .. how .. ',"reason":"the schedule was changed","reasonId":["run.changed"]}')
      if how == '' then
        redis.call('HINCRBY', schedule.key, 'skipped', 1)
        redis.call('HINCRBY', schedule.outcomes, 'skipped', 1)
      end
    else
      kept[#kept + 1] = time
    end
  end
  return table.concat(kept, ' ')
end

-- Returns a text that is equal for definitions with the same times.
local function times_of(spec)
  local definition, values = decoded(spec), {}
  for name in string.gmatch('cron every offset timezone except calendar workday onDayOff from until paused', '%S+') do
    values[#values + 1] = definition[name] or ''
  end
  return cjson.encode(values)
end

-- Creates or replaces a schedule. Returns an answer of schedule.lua.
local function write(new)
  local old = Status.read(new.id, new.key, nil, { 'revision', 'digest', 'paused', 'waiting', 'replacing', 'last', 'next' })
  if new.seen ~= '' and new.seen ~= (old.revision or '0') then
    return { old.revision and 'CONFLICT' or 'NOT_FOUND', old.revision or '' }
  end
  local refusal = Hooks.refuse.schedule(new)
  if refusal then
    return { refusal, old.revision or '' }
  end
  if new.source ~= '' then
    redis.call('HSET', new.key, 'source', new.source)
  end
  local same = old.revision and old.digest == new.digest and old.paused == new.paused
  Hooks.changed.schedule(new, old, same)
  if same then
    return { 'SAME', old.revision }
  end
  if (old.next or '') ~= '' and old.next <= new.since and times_of(hmget(new.key, 'spec')) == times_of(new.spec) then
    -- A time has passed without an outcome, because of jitter or an outage. It still counts.
    new.since, new.next, new.looks_at = old.last, old.next, Time.now_text
  end
  local waiting = keep_waiting(new, old.waiting, new.since, new.paused ~= 'false' and new.paused ~= old.paused)
  local replacing = waiting ~= '' and new.overlap == 'replace' and old.replacing or ''
  redis.call('HDEL', new.key, 'rewoundFrom')
  -- Larger than all earlier revisions, even those of a deleted schedule with this id.
  local revision = string.format('%.0f', math.max(Time.now, (tonumber(old.revision) or 0) + 1))
  if not old.revision then
    redis.call('HSET', new.key, 'scheduleId', new.id, 'createdAt', Time.stamp, 'fired', 0, 'skipped', 0, 'missed', 0)
  end
  redis.call('HSET', new.key, 'revision', revision, 'spec', new.spec, 'digest', new.digest, 'overlap', new.overlap,
    'paused', new.paused, 'since', new.since, 'last', new.since, 'next', new.next, 'looksAt', new.looks_at,
    'waiting', waiting, 'replacing', replacing, 'trouble', '', 'updatedAt', Time.stamp, 'updatedBy', by)
  redis.call('RPUSH', new.history, '{"at":"' .. Time.stamp .. '","verb":"' .. (old.revision and 'change' or 'create')
    .. '","by":' .. History.author.json .. ',"since":"' .. new.since .. '","paused":' .. new.paused .. '}')
  redis.call('ZADD', new.index, waiting ~= '' and Time.now or tonumber(new.looks_at) or math.huge, new.id)
  Queue.send_wakeup('bell:schedules')
  return { 'OK', revision }
end

return { parse = parse, write = write }
