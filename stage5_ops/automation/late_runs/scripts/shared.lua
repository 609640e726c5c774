-- Included after the prelude in the scripts of late runs.
-- KEYS    8 late:watched  9 late:runs  10 late:open  11 late:ended  12 late:reported
local Time = require 'lib.time'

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
  check_at(name, run.open and Time.now + 1000 or '')
  -- Each project keeps its own ended runs, so only its own index deletes their entries.
  local function index_in(open, ended, project)
    redis.call('ZREM', run.open and ended or open, name)
    redis.call('ZADD', run.open and open or ended, Time.instant(run.lateAt), name)
    for _, old in ipairs(redis.call('ZRANGE', ended, 0, -ENDED_KEPT - 1)) do
      if (decoded(redis.call('HGET', KEYS[9], old)).project or 'default') == project then
        redis.call('HDEL', KEYS[9], old)
      end
      redis.call('ZREM', ended, old)
    end
  end
  index_in(KEYS[10], KEYS[11], 'default')
  if run.project and run.project ~= 'default' then
    local prefix = space .. 'project:' .. run.project .. ':late:'
    index_in(prefix .. 'open', prefix .. 'ended', run.project)
  end
end

return { unchanged = unchanged, check_at = check_at, list_run = list_run }
