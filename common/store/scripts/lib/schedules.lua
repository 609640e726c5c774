-- Included in scripts that write schedules: schedule, schedule_many, and those of plug-ins.
-- Defines write_schedule
local History = require 'lib.history'
local JobSchedules = require 'stage5.job_schedules'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

-- Returns the waiting runs that keep their turn, and notes the others as skipped. A new pause drops all of them.
-- Times after `since` are dropped too, because the new definition decides about those.
local function keep_waiting(outcomes, schedule, history, waiting, since, pauses)
  local kept = {}
  for time in string.gmatch(waiting or '', '%S+') do
    local written = string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*$', '%1-%2-%3T%4:%5:%6Z')
    local how = string.match(time, 'Z$') and '' or string.match(time, '%*$') and ',"backfill":true' or ',"manual":true'
    if pauses or how == '' and written > since then
      redis.call('RPUSH', history, '{"at":"' .. Time.stamp .. '","outcome":"skipped","time":"' .. written .. '"' .. how
        .. ',"reason":"the schedule was changed","reasonId":["run.changed"]}')
      if how == '' then
        redis.call('HINCRBY', schedule, 'skipped', 1)
        redis.call('HINCRBY', outcomes, 'skipped', 1)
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

-- Creates or replaces a schedule. Its keys begin at KEYS[k] and its arguments at ARGV[at], as in schedule.lua.
local function write_schedule(k, at, by_owner)
  local all, outcomes, schedule, history = unpack(KEYS, k, k + 3)
  local id, seen, spec, digest, overlap, paused, since, following, look, source = unpack(ARGV, at, at + 9)
  local found = { fields(schedule, 'revision', 'digest', 'paused', 'waiting', 'replacing', 'last', 'next') }
  if seen ~= '' and seen ~= '0' and not found[1] then
    return { 'NOT_FOUND', '' }
  elseif seen ~= '' and (found[1] or '0') ~= seen then
    return { 'CONFLICT', found[1] }
  end
  local refusal = JobSchedules.refuse_schedule(schedule, at, by_owner)
  if refusal then
    return { refusal, found[1] or '' }
  end
  if source ~= '' then
    redis.call('HSET', schedule, 'source', source)
  end
  JobSchedules.note_trust(schedule, found[2], digest, ARGV[at + 12])
  if found[1] and found[2] == digest and found[3] == paused then
    return { 'SAME', found[1] }
  end
  if (found[7] or '') ~= '' and found[7] <= since and times_of(fields(schedule, 'spec')) == times_of(spec) then
    -- A time has passed without an outcome, because of jitter or an outage. It still counts.
    since, following, look = found[6], found[7], Time.now_text
  end
  local waiting = keep_waiting(outcomes, schedule, history, found[4], since, paused ~= 'false' and paused ~= found[3])
  local replacing = waiting ~= '' and overlap == 'replace' and found[5] or ''
  redis.call('HDEL', schedule, 'rewoundFrom')
  JobSchedules.on_write_schedule(schedule, at, by_owner)
  -- Larger than all earlier revisions, even those of a deleted schedule with this id.
  local revision = string.format('%.0f', math.max(Time.now, (tonumber(found[1]) or 0) + 1))
  if not found[1] then
    redis.call('HSET', schedule, 'scheduleId', id, 'createdAt', Time.stamp, 'fired', 0, 'skipped', 0, 'missed', 0)
  end
  redis.call('HSET', schedule, 'revision', revision, 'spec', spec, 'digest', digest, 'overlap', overlap, 'paused', paused,
    'since', since, 'last', since, 'next', following, 'looksAt', look, 'waiting', waiting, 'replacing', replacing,
    'trouble', '', 'updatedAt', Time.stamp, 'updatedBy', by)
  redis.call('RPUSH', history, '{"at":"' .. Time.stamp .. '","verb":"' .. (found[1] and 'change' or 'create') .. '","by":'
    .. History.author.json .. ',"since":"' .. since .. '","paused":' .. paused .. '}')
  redis.call('ZADD', all, waiting ~= '' and Time.now or tonumber(look) or math.huge, id)
  Queue.ring('bell:schedules')
  return { 'OK', revision }
end

return { write_schedule = write_schedule }
