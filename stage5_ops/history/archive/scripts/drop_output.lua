-- drop_output: deletes the logs and the long `result` of archived tasks. They stay while a task that needs them has not
-- ended, so that it can start without the archive.
-- Returns {how many tasks it is done with, {{id, created} to look up first}, {}}
local Agents = require 'lib.agents'
local Retention = require 'lib.retention'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local output = space .. 'archive:output'
-- `keep_ms` counts from the time when a task was archived.
local archive_id, keep_ms, most = unpack(ARGV, 3, 5)
local in_database = Shared.parse_revisions(6)

if not Shared.bound(archive_id) or Agents.on_hold() then
  return
end
Tools.allow_when_full()
local SHORT_RESULT = 200
local before, done = Time.now - keep_ms, 0
local ids = Shared.due_in(output, before, most)
local full = #ids == tonumber(most)

-- Returns the ids that the workflow's unended tasks need, as a set.
local needed_in = {}
local function needed_by_workflow(workflow)
  if not needed_in[workflow] then
    local needed, seen = {}, {}
    for _, id in ipairs(Shared.members_of(workflow)) do
      local status = hmget(space .. 'task:' .. id, 'status')
      local needs = status and not Status.final[status] and redis.call('HGET', space .. 'task:' .. id, 'needs')
      -- Shards have the same needs.
      if needs and not seen[needs] then
        seen[needs] = true
        for _, need in ipairs(decoded(needs)) do
          needed[need] = true
        end
      end
    end
    needed_in[workflow] = needed
  end
  return needed_in[workflow]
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
  elseif linked and Retention.awaited(task) or workflow and needed_by_workflow(workflow)[id] then
    redis.call('ZADD', output, Shared.postponed(before, full), id)
    return full
  elseif Shared.confirmed(in_database, id, task, revision, created) then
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
return { done, Shared.unchecked, {} }
