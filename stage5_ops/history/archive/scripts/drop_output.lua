-- drop_output: deletes the logs and the long `result` of archived tasks. They stay while a task that needs them has not
-- ended, so that it can start without the archive.
-- ARGV    4 for how many ms they stay after they were archived  5 the most tasks
--         then per task that the caller has looked up in the database: id, its revision there or 0
-- Returns {how many tasks it is done with, {{id, created} to look up first}, {}}
local Agents = require 'lib.agents'
local Retention = require 'lib.retention'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'

if not Shared.bound() or Agents.on_hold() then
  return
end
local SHORT_RESULT = 200
local before, done = Time.now - ARGV[4], 0
local ids = Shared.due_in('output', before, ARGV[5])
local full = #ids == tonumber(ARGV[5])

-- Returns the ids that the workflow's unended tasks need, as a set.
local needed_in = {}
local function needed_by_workflow(workflow)
  if not needed_in[workflow] then
    local needed, seen = {}, {}
    for _, id in ipairs(Shared.members_of(workflow)) do
      local status = fields(space .. 'task:' .. id, 'status')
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
  local workflow, linked, stub, result = fields(task, 'workflow', 'linked', 'stub', 'result')
  if not revision or stub then
    -- `mark` adds it again.
    return redis.call('ZREM', Shared.archive .. 'output', id)
  elseif linked and Retention.awaited(task) or workflow and needed_by_workflow(workflow)[id] then
    redis.call('ZADD', Shared.archive .. 'output', Shared.postponed(before, full), id)
    return full
  elseif Shared.confirmed(id, task, revision, created) then
    Shared.drop_logs(task)
    if #(result or '') > SHORT_RESULT then
      redis.call('HDEL', task, 'result')
      redis.call('HSET', task, 'resultLeft', 1)
      compact(task)
    end
    return redis.call('ZREM', Shared.archive .. 'output', id)
  end
end

for _, id in ipairs(ids) do
  done = done + (drop(id, space .. 'task:' .. id) and 1 or 0)
end
return { done, Shared.unchecked, {} }
