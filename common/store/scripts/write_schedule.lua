-- Included in scripts that write schedules: schedule, schedule_many, and those of plug-ins.
-- Defines write_schedule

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

-- Creates or replaces a schedule. Its keys begin at KEYS[k] and its arguments at ARGV[at], as in schedule.lua.
local function write_schedule(k, at, by_owner)
  local all, outcomes, schedule, history = unpack(KEYS, k, k + 3)
  local id, seen, spec, digest, overlap, paused, since, following, look, source = unpack(ARGV, at, at + 9)
  local found = fields(schedule, 'revision', 'digest', 'paused', 'waiting')
  if seen ~= '' and seen ~= '0' and not found[1] then
    return { 'NOT_FOUND', '' }
  elseif seen ~= '' and (found[1] or '0') ~= seen then
    return { 'CONFLICT', found[1] }
  end
  local refusal = stage5.refuse_schedule(schedule, at, by_owner)
  if refusal then
    return { refusal, found[1] or '' }
  end
  if source ~= '' then
    redis.call('HSET', schedule, 'source', source)
  end
  stage5.note_trust(schedule, found[2], digest, ARGV[at + 12])
  if found[1] and found[2] == digest and found[3] == paused then
    return { 'SAME', found[1] }
  end
  drop_waiting(outcomes, schedule, history, found[4])
  redis.call('HDEL', schedule, 'rewoundFrom')
  stage5.on_write_schedule(schedule, at, by_owner)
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
  ring('bell:schedules')
  return { 'OK', revision }
end
