-- schedule: creates or replaces schedules. Their times count from now on, and waiting runs are dropped.
-- KEYS    8 schedules:next  9 schedules:outcomes
--         then per schedule: hash, history
-- ARGV    per schedule, from 3 on: id, revision as the caller saw it ('' for any, '0' for none), spec as JSON, its
--         digest, overlap, paused as JSON, since when its times count, the next time or '', when to check it (ms, or ''
--         for never), its source ('' leaves it as it is)
-- Returns per schedule {answer, revision}
--         OK; SAME: nothing changed; CONFLICT: it has another revision; NOT_FOUND: it was deleted
local FIELDS = 10
local answers = {}
local k = 10

local function drop(id, schedule, history, waiting)
  for time in string.gmatch(waiting or '', '%S+') do
    local written = string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*$', '%1-%2-%3T%4:%5:%6Z')
    local how = string.match(time, 'Z$') and '' or string.match(time, '%*$') and ',"backfill":true' or ',"manual":true'
    redis.call('RPUSH', history, '{"at":"' .. stamp .. '","outcome":"skipped","time":"' .. written .. '"' .. how
      .. ',"reason":"the schedule was changed","reasonId":["run.changed"]}')
    if how == '' then
      redis.call('HINCRBY', schedule, 'skipped', 1)
      redis.call('HINCRBY', KEYS[9], 'skipped', 1)
    end
  end
end

local function put(schedule, history, id, seen, spec, digest, overlap, paused, since, following, look, source)
  local found = fields(schedule, 'revision', 'digest', 'paused', 'waiting')
  if seen ~= '' and seen ~= '0' and not found[1] then
    return { 'NOT_FOUND', '' }
  elseif seen ~= '' and (found[1] or '0') ~= seen then
    return { 'CONFLICT', found[1] }
  end
  if source ~= '' then
    redis.call('HSET', schedule, 'source', source)
  end
  if found[1] and found[2] == digest and found[3] == paused then
    return { 'SAME', found[1] }
  end
  drop(id, schedule, history, found[4])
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
  redis.call('ZADD', KEYS[8], tonumber(look) or math.huge, id)
  ring('bell:schedules')
  return { 'OK', revision }
end

for at = 3, #ARGV, FIELDS do
  answers[#answers + 1] = put(KEYS[k], KEYS[k + 1], unpack(ARGV, at, at + FIELDS - 1))
  k = k + 2
end
return answers
