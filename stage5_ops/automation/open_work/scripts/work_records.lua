-- The records of open, done and closed work. stage5_ops/automation/open_work/keys.py describes the keys.
-- `job` is the id of a job, or of a schedule without one.
local Time = require 'lib.time'

local MOST_OPEN, MOST_SETTLED = 1000, 400
local LAST_SETTLED = 20
local ONCE_KEPT_MS = 401 * 86400000

-- Work with these reasons is stored as 'undone' instead of 'open', where the repairs of earlier releases don't find it.
local UNDONE = { cancelled = true, missed = true, ['not-started'] = true, unknown = true }

-- Returns the record of this kind, which is 'open', 'done' or 'closed'; nil without one. 'open' includes 'undone'.
local function read(job, kind, id)
  local key = space .. 'work:' .. job
  local record = decoded(hmget(key, kind .. ':' .. id) or kind == 'open' and hmget(key, 'undone:' .. id))
  return next(record) and record or nil
end

local function unlist(job, list, id)
  local key = space .. 'work:' .. job
  if redis.call('ZREM', key .. ':' .. list, id) == 0 then
    return
  end
  redis.call('HDEL', key, list .. ':' .. id)
  redis.call('ZREM', key .. ':' .. list .. '-paused', id)
  if redis.call('EXISTS', key .. ':' .. list) == 0 then
    redis.call('ZREM', space .. 'works:' .. list, job)
    redis.call('HDEL', key, list == 'open' and 'dropped' or 'droppedUndone', list .. 'DroppedUntil')
  end
end

local function is_paused(record)
  return record.gap == 'schedule-paused' or record.reason == 'paused' and not record.run
end

-- Returns the id that leaves a full list, and its time (ms). Paused days go first, so that they push out no failure.
local function first_to_drop(key, list)
  local id, time = unpack(redis.call('ZPOPMIN', key .. ':' .. list .. '-paused'))
  if not id then
    return unpack(redis.call('ZRANGE', key .. ':' .. list, 0, 0, 'WITHSCORES'))
  elseif not is_paused(decoded(hmget(key, list .. ':' .. id))) then
    -- The work has failed since, or an earlier release has removed it.
    return first_to_drop(key, list)
  end
  return id, time
end

local function put_open(job, id, record)
  local key = space .. 'work:' .. job
  local list = UNDONE[record.reason] and 'undone' or 'open'
  unlist(job, list == 'open' and 'undone' or 'open', id)
  redis.call('HSET', key, list .. ':' .. id, cjson.encode(record))
  redis.call('ZADD', key .. ':' .. list, Time.instant(record.plannedAt) or Time.now, id)
  redis.call('ZADD', space .. 'works:' .. list, 'NX', Time.now_text, job)
  if is_paused(record) then
    redis.call('ZADD', key .. ':' .. list .. '-paused', Time.instant(record.plannedAt) or Time.now, id)
  end
  for _ = MOST_OPEN + 1, redis.call('ZCARD', key .. ':' .. list) do
    local dropped, time = first_to_drop(key, list)
    unlist(job, list, dropped)
    if tonumber(time) > tonumber(hmget(key, list .. 'DroppedUntil') or 0) then
      redis.call('HSET', key, list .. 'DroppedUntil', time)
    end
    redis.call('HINCRBY', key, list == 'open' and 'dropped' or 'droppedUndone', 1)
  end
end

local function remove_open(job, id)
  unlist(job, 'open', id)
  unlist(job, 'undone', id)
end

-- Returns the records of a job's last successes, the newest first.
local function last_successes(job)
  local successes = {}
  for _, field in ipairs(redis.call('ZREVRANGE', space .. 'work:' .. job .. ':settled', 0, LAST_SETTLED - 1)) do
    local id = string.match(field, '^done:(.*)')
    successes[#successes + 1] = id and read(job, 'done', id)
  end
  return successes
end

-- Returns the earliest date in those of these parameters (JSON) that have one of the `names`, or nil.
local function day_in(names, params)
  local values, earliest = decoded(params), nil
  for name in string.gmatch(names, '%S+') do
    for day in string.gmatch(cjson.encode(values[name] or ''), '"(%d%d%d%d%-%d%d%-%d%d)"') do
      earliest = (not earliest or day < earliest) and day or earliest
    end
  end
  return earliest
end

-- Notes that the job may have done this day and earlier ones without a record. That record was from the time `at` (ms).
local function forget_until(job, day, at)
  local key = space .. 'work:' .. job
  -- A run for a day in the far future must not block all days before it.
  local latest = string.sub(Time.iso(tonumber(at)), 1, 10)
  day = day < latest and day or latest
  if day > (hmget(key, 'forgottenUntil') or '') then
    redis.call('HSET', key, 'forgottenUntil', day)
  end
end

-- Returns whether a job without `once` may have dropped settled records.
local function dropped_settled(job)
  return redis.call('ZCARD', space .. 'work:' .. job .. ':settled') >= MOST_SETTLED
end

-- Keeps the newest settled records. A job with `once` also keeps all of the last 400 days.
local function drop_oldest_settled(job)
  local key = space .. 'work:' .. job
  local surplus = redis.call('ZCARD', key .. ':settled') - MOST_SETTLED
  if surplus <= 0 then
    return
  end
  local once = hmget(key, 'once')
  local before = once and string.format('%.0f', Time.now - ONCE_KEPT_MS) or '+inf'
  local oldest =
    redis.call('ZRANGEBYSCORE', key .. ':settled', '-inf', before, 'WITHSCORES', 'LIMIT', 0, math.min(surplus, MOST_OPEN))
  for i = 1, #oldest, 2 do
    local day = once and day_in(once, decoded(hmget(key, oldest[i])).params)
    if day then
      forget_until(job, day, oldest[i + 1])
    end
    redis.call('ZREM', key .. ':settled', oldest[i])
    redis.call('HDEL', key, oldest[i])
  end
end

-- Stores a record of the kind 'done' or 'closed'.
local function put_settled(job, kind, id, record)
  local key = space .. 'work:' .. job
  redis.call('HSET', key, kind .. ':' .. id, cjson.encode(record))
  if redis.call('ZADD', key .. ':settled', Time.now_text, kind .. ':' .. id) == 1 then
    drop_oldest_settled(job)
  end
end

-- Returns the time (ms) up to which records of a job may have been dropped; 0 if it has all of them.
local function dropped_until(job)
  local key = space .. 'work:' .. job
  local open, undone = hmget(key, 'dropped', 'droppedUndone')
  local is_full = { open = open, undone = undone, settled = redis.call('ZCARD', key .. ':settled') >= MOST_SETTLED }
  local latest = 0
  for list, has_dropped in pairs(is_full) do
    local oldest = has_dropped and redis.call('ZRANGE', key .. ':' .. list, 0, 0, 'WITHSCORES')[2]
    latest = math.max(latest, tonumber(oldest or 0), tonumber(hmget(key, list .. 'DroppedUntil') or 0))
  end
  return latest
end

-- Returns the time (ms) up to which records of done or closed work may have been dropped; 0 if it has all of them.
local function settled_dropped_until(job)
  local _, oldest = unpack(redis.call('ZRANGE', space .. 'work:' .. job .. ':settled', 0, 0, 'WITHSCORES'))
  return dropped_settled(job) and tonumber(oldest) or 0
end

-- Called when a job or a schedule is deleted. They share the records if they have the same id, so `other_kind` keeps them.
local function forget(job, other_kind)
  local key = space .. 'work:' .. job
  if redis.call('EXISTS', space .. other_kind .. ':' .. job) == 0 then
    redis.call('UNLINK', key, key .. ':open', key .. ':undone', key .. ':settled')
    redis.call('UNLINK', key .. ':left-out', key .. ':left-out:order')
    redis.call('UNLINK', key .. ':gaps', key .. ':open-paused', key .. ':undone-paused')
    redis.call('SREM', space .. 'works:gaps', job)
    redis.call('ZREM', space .. 'works:undone', job)
    redis.call('SREM', space .. 'works:missed', job)
    redis.call('ZREM', space .. 'works:open', job)
    redis.call('SREM', space .. 'works:left-out', job)
  end
end

return {
  UNDONE = UNDONE, read = read, put_open = put_open, remove_open = remove_open, last_successes = last_successes,
  day_in = day_in, forget_until = forget_until, dropped_settled = dropped_settled,
  put_settled = put_settled, dropped_until = dropped_until, forget = forget, settled_dropped_until = settled_dropped_until,
}
