-- The records of open, done and closed work. stage5_ops/automation/open_work/keys.py describes the keys.
-- `job` is the id of a job, or of a schedule without one.
local Time = require 'lib.time'

local MOST_OPEN, MOST_SETTLED = 1000, 400

-- Returns the record of this kind, which is 'open', 'done' or 'closed'; nil without one.
local function read(job, kind, id)
  local record = decoded(hmget(space .. 'work:' .. job, kind .. ':' .. id))
  return next(record) and record or nil
end

local function unlist_if_empty(job)
  local key = space .. 'work:' .. job
  if redis.call('EXISTS', key .. ':open') == 0 then
    redis.call('HDEL', key, 'dropped')
    redis.call('ZREM', space .. 'works:open', job)
  end
end

local function put_open(job, id, record)
  local key = space .. 'work:' .. job
  redis.call('HSET', key, 'open:' .. id, cjson.encode(record))
  redis.call('ZADD', key .. ':open', Time.instant(record.plannedAt) or Time.now, id)
  redis.call('ZADD', space .. 'works:open', 'NX', Time.now_text, job)
  for _, oldest in ipairs(redis.call('ZRANGE', key .. ':open', 0, -MOST_OPEN - 1)) do
    redis.call('ZREM', key .. ':open', oldest)
    redis.call('HDEL', key, 'open:' .. oldest)
    redis.call('HINCRBY', key, 'dropped', 1)
  end
end

local function remove_open(job, id)
  redis.call('HDEL', space .. 'work:' .. job, 'open:' .. id)
  redis.call('ZREM', space .. 'work:' .. job .. ':open', id)
  unlist_if_empty(job)
end

-- Stores a record of the kind 'done' or 'closed'.
local function put_settled(job, kind, id, record)
  local key = space .. 'work:' .. job
  redis.call('HSET', key, kind .. ':' .. id, cjson.encode(record))
  if redis.call('ZADD', key .. ':settled', Time.now_text, kind .. ':' .. id) == 1 then
    for _, oldest in ipairs(redis.call('ZRANGE', key .. ':settled', 0, -MOST_SETTLED - 1)) do
      redis.call('ZREM', key .. ':settled', oldest)
      redis.call('HDEL', key, oldest)
    end
  end
end

-- Called when a job or a schedule is deleted. They share the records if they have the same id, so `other_kind` keeps them.
local function forget(job, other_kind)
  local key = space .. 'work:' .. job
  if redis.call('EXISTS', space .. other_kind .. ':' .. job) == 0 then
    redis.call('UNLINK', key, key .. ':open', key .. ':settled', key .. ':left-out', key .. ':left-out:order')
    redis.call('ZREM', space .. 'works:open', job)
    redis.call('SREM', space .. 'works:left-out', job)
  end
end

return { read = read, put_open = put_open, remove_open = remove_open, put_settled = put_settled, forget = forget }
