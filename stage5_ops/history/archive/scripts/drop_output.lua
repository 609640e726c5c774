-- drop_output: deletes the logs and the long `result` of archived tasks. They stay while a task that needs them has not
-- ended, so that it can start without the archive. In a crowded store, they stay only for the reasons in
-- inputs.lua.
-- Returns {how many tasks it is done with, {{id, created} to look up first}, {}}
local Agents = require 'lib.agents'
local Inputs = require 'stage5_ops.history.archive.scripts.inputs'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local output = space .. 'archive:output'
-- `keep_ms` counts from the time when a task was archived.
local archive_id, keep_ms, most = unpack(ARGV, 3, 5)
local crowded = ARGV[6] == '1'
local in_database = Shared.parse_revisions(7)

if not Shared.bound(archive_id) or Agents.on_hold() then
  return
end
Tools.allow_when_full()
local SHORT_RESULT = 200
local before, done = Time.now - keep_ms, 0
local ids = Shared.due_in(output, before, most)
local full = #ids == tonumber(most)

local function is_open(id)
  local status = hmget(space .. 'task:' .. id, 'status')
  return status and not Status.final[status]
end

-- Maps each id that the workflow's unended tasks need to lists of these tasks. Shards share one list.
local needed_in = {}
local function needed_by_workflow(workflow)
  if not needed_in[workflow] then
    local needed, by_needs = {}, {}
    for _, id in ipairs(Shared.members_of(workflow)) do
      local needs = is_open(id) and redis.call('HGET', space .. 'task:' .. id, 'needs')
      if needs and by_needs[needs] then
        table.insert(by_needs[needs], id)
      elseif needs then
        by_needs[needs] = { id }
        for _, need in ipairs(decoded(needs)) do
          needed[need] = needed[need] or {}
          table.insert(needed[need], by_needs[needs])
        end
      end
    end
    needed_in[workflow] = needed
  end
  return needed_in[workflow]
end

-- Returns lists of the unended tasks that need this one.
local function readers_of(id, task, workflow, linked)
  local waiting = {}
  for _, other in ipairs(linked and redis.pcall('SMEMBERS', task .. ':needed') or {}) do
    waiting[#waiting + 1] = is_open(other) and other or nil
  end
  local lists = { unpack(workflow and needed_by_workflow(workflow)[id] or {}) }
  lists[#lists + 1] = waiting[1] and waiting or nil
  return lists
end

local function size_of_logs(task)
  local size, first, last = 0, Shared.attempts_in_redis(task)
  for attempt = first, last do
    size = size + (tonumber(redis.pcall('STRLEN', task .. ':log:' .. attempt)) or 0)
  end
  return size
end

-- Returns whether the output of a needed task stays.
local function stays(id, task)
  return not (crowded and Inputs.logs_may_leave()) or size_of_logs(task) == 0 or Inputs.pinned_logs()[id]
end

local function keep_from_stage_1(readers)
  for _, list in ipairs(readers) do
    for _, id in ipairs(list.is_marked and {} or list) do
      Inputs.keep_from_stage_1(id)
    end
    list.is_marked = true
  end
end

-- Rewrites the hash. Redis uses a third of the memory while all values are short, but never converts a hash back.
local MOST_FIELDS = 512
local function compact(task)
  if redis.call('HLEN', task) <= MOST_FIELDS then
    local hash = redis.call('HGETALL', task)
    redis.call('UNLINK', task)
    redis.call('HSET', task, unpack(hash))
  end
end

local function drop(id, task)
  local revision, created = Shared.archived_revision(id, task)
  local workflow, linked, stub, result = hmget(task, 'workflow', 'linked', 'stub', 'result')
  if not revision or stub then
    -- `mark` adds it again.
    return redis.call('ZREM', output, id)
  end
  local readers = readers_of(id, task, workflow, linked)
  if readers[1] and stays(id, task) then
    redis.call('ZADD', output, Shared.postponed(before, full, crowded), id)
    return full
  elseif Shared.confirmed(in_database, id, task, revision, created) then
    keep_from_stage_1(readers)
    Shared.drop_logs(task)
    if #(result or '') > SHORT_RESULT then
      redis.call('HDEL', task, 'result')
      redis.call('HSET', task, 'resultLeft', 1)
      compact(task)
    end
    return redis.call('ZREM', output, id)
  end
end

for _, id in ipairs(ids) do
  done = done + (drop(id, space .. 'task:' .. id) and 1 or 0)
end
if ids[1] then
  Inputs.still_held()
end
return { done, Shared.unchecked, {} }
