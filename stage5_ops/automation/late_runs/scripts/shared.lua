-- Included after the prelude in the scripts of late runs.
-- KEYS    8 late:watched  9 late:runs  10 late:open  11 late:ended  12 late:reported

-- Returns whether the next check of `name` is still the one that the caller read. Otherwise another task-manager has
-- done it, or `name` was changed.
local function unchanged(name, seen)
  return tonumber(redis.call('ZSCORE', KEYS[8], name) or -1) == tonumber(seen)
end

-- Sets the next check (ms); '' ends the checks.
local function check_at(name, at)
  if at == '' then
    redis.call('ZREM', KEYS[8], name)
  else
    redis.call('ZADD', KEYS[8], at, name)
  end
end

-- Stores a late run for the list. One that has not ended is checked again.
local ENDED_KEPT = 1000
local function list_run(name, json)
  local run = cjson.decode(json)
  redis.call('HSET', KEYS[9], name, json)
  redis.call('ZREM', run.open and KEYS[11] or KEYS[10], name)
  redis.call('ZADD', run.open and KEYS[10] or KEYS[11], instant(run.lateAt), name)
  check_at(name, run.open and now + 1000 or '')
  for _, old in ipairs(redis.call('ZRANGE', KEYS[11], 0, -ENDED_KEPT - 1)) do
    redis.call('HDEL', KEYS[9], old)
    redis.call('ZREM', KEYS[11], old)
  end
end
