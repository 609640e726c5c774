-- When runs and schedules are checked for lateness, and the list of late runs.
local Time = require 'lib.time'

-- Returns the keys late:<name> that each of these scripts gets. The other functions take them as `late`.
local function parse_keys()
  return { watched = KEYS[8], runs = KEYS[9], open = KEYS[10], ended = KEYS[11], reported = KEYS[12] }
end

-- Returns whether the next check of `name` is still the one that the caller read. Otherwise another task-manager has
-- done it, or `name` was changed.
local function unchanged(late, name, seen)
  return tonumber(redis.call('ZSCORE', late.watched, name) or -1) == tonumber(seen)
end

-- Sets the next check (ms); '' ends the checks.
local function check_at(late, name, at)
  if at == '' then
    redis.call('ZREM', late.watched, name)
  else
    redis.call('ZADD', late.watched, at, name)
  end
end

-- Stores a late run for the list. One that has not ended is checked again.
local ENDED_KEPT = 1000
local function list_run(late, name, json)
  local run = cjson.decode(json)
  redis.call('HSET', late.runs, name, json)
  check_at(late, name, run.open and Time.now + 1000 or '')
  -- Each project keeps its own ended runs, so only its own index deletes their entries.
  local function index_in(open, ended, project)
    redis.call('ZREM', run.open and ended or open, name)
    redis.call('ZADD', run.open and open or ended, Time.instant(run.lateAt), name)
    for _, old in ipairs(redis.call('ZRANGE', ended, 0, -ENDED_KEPT - 1)) do
      if (decoded(redis.call('HGET', late.runs, old)).project or 'default') == project then
        redis.call('HDEL', late.runs, old)
      end
      redis.call('ZREM', ended, old)
    end
  end
  index_in(late.open, late.ended, 'default')
  if run.project and run.project ~= 'default' then
    local prefix = space .. 'project:' .. run.project .. ':late:'
    index_in(prefix .. 'open', prefix .. 'ended', run.project)
  end
end

return { parse_keys = parse_keys, unchanged = unchanged, check_at = check_at, list_run = list_run }
