-- Included in scripts that write schedules: schedule, unschedule, and those of plug-ins.
-- Defines leave_calendar, write_schedule, drop_own_schedule

-- Notes the waiting runs of a schedule as skipped.
local function drop_waiting(outcomes, schedule, history, waiting)
  for time in string.gmatch(waiting or '', '%S+') do
    local written = string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*$', '%1-%2-%3T%4:%5:%6Z')
    local how = string.match(time, 'Z$') and '' or string.match(time, '%*$') and ',"backfill":true' or ',"manual":true'
    redis.call('RPUSH', history, '{"at":"' .. stamp .. '","outcome":"skipped","time":"' .. written .. '"' .. how
      .. ',"reason":"the schedule was changed","reasonId":["run.changed"]}')
    if how == '' then
      redis.call('HINCRBY', schedule, 'skipped', 1)
      redis.call('HINCRBY', outcomes, 'skipped', 1)
    end
  end
end

-- Removes a schedule from those that use a calendar, if it has one (stage5_ops/calendars/keys.py).
local function leave_calendar(calendar, id)
  if calendar then
    redis.call('SREM', space .. 'calendar:' .. calendar .. ':schedules', id)
  end
end

-- Creates or replaces a schedule. Its keys begin at KEYS[k] and its arguments at ARGV[at], as in schedule.lua.
-- Only its job may change more than `paused` in a schedule that has the field ownedByJob.
local function write_schedule(k, at, for_job)
  local all, outcomes, schedule, history = unpack(KEYS, k, k + 3)
  local id, seen, spec, digest, overlap, paused, since, following, look, source = unpack(ARGV, at, at + 9)
  local calendar, calendar_revision = ARGV[at + 10], ARGV[at + 11]
  local found = fields(schedule, 'revision', 'digest', 'paused', 'waiting', 'ownedByJob', 'calendar')
  if seen ~= '' and seen ~= '0' and not found[1] then
    return { 'NOT_FOUND', '' }
  elseif seen ~= '' and (found[1] or '0') ~= seen then
    return { 'CONFLICT', found[1] }
  elseif found[5] and not for_job and (found[2] ~= digest or source ~= '') then
    return { 'FENCED', found[1] }
  elseif calendar ~= '' and fields(space .. 'calendar:' .. calendar, 'revision')[1] ~= calendar_revision then
    return { 'STALE_STATE', found[1] or '' }
  end
  if source ~= '' then
    redis.call('HSET', schedule, 'source', source)
  end
  if found[1] and found[2] == digest and found[3] == paused then
    return { 'SAME', found[1] }
  end
  drop_waiting(outcomes, schedule, history, found[4])
  leave_calendar(found[6], id)
  if calendar ~= '' then
    redis.call('HSET', schedule, 'calendar', calendar, 'calendarRevision', calendar_revision)
    redis.call('SADD', space .. 'calendar:' .. calendar .. ':schedules', id)
  elseif found[6] then
    redis.call('HDEL', schedule, 'calendar', 'calendarRevision')
  end
  if found[2] ~= digest and not for_job then
    -- Unlike updatedBy, a pause does not change it. This person can't approve the runs (create_task.lua).
    redis.call('HSET', schedule, 'writtenBy', by)
  end
  -- Larger than all earlier revisions, even those of a deleted schedule with this id.
  local revision = string.format('%.0f', math.max(now, (tonumber(found[1]) or 0) + 1))
  if not found[1] then
    redis.call('HSET', schedule, 'scheduleId', id, 'createdAt', stamp, 'fired', 0, 'skipped', 0, 'missed', 0)
  end
  redis.call('HSET', schedule, 'revision', revision, 'spec', spec, 'digest', digest, 'overlap', overlap, 'paused', paused,
    'since', since, 'last', since, 'next', following, 'looksAt', look, 'waiting', '', 'replacing', '', 'trouble', '',
    'updatedAt', stamp, 'updatedBy', by)
  redis.call('RPUSH', history, '{"at":"' .. stamp .. '","verb":"' .. (found[1] and 'change' or 'create') .. '","by":'
    .. by_json .. ',"since":"' .. since .. '","paused":' .. paused .. '}')
  redis.call('ZADD', all, tonumber(look) or math.huge, id)
  if string.find(spec, '"lateAfter"', 1, true)
    or string.find(spec, '"job"', 1, true) and redis.call('SISMEMBER', space .. 'features:used', 'lateAfter') == 1 then
    -- stage5_ops/late_runs finds out whether and when its runs can be late.
    redis.call('ZADD', space .. 'late:watched', now_text, 'schedule:' .. id)
  end
  ring('bell:schedules')
  return { 'OK', revision }
end

-- Deletes a schedule if its job owns it. Its keys begin at KEYS[k], as in schedule.lua.
local function drop_own_schedule(k, id)
  local owned, calendar = unpack(fields(KEYS[k + 2], 'ownedByJob', 'calendar'), 1, 2)
  if owned then
    leave_calendar(calendar, id)
    redis.call('UNLINK', KEYS[k + 2], KEYS[k + 3])
    redis.call('ZREM', KEYS[k], id)
  end
end
