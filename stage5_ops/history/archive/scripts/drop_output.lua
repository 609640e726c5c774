-- drop_output: deletes the logs and the long `result` of archived tasks. They stay while a task that needs them has not
-- ended, so that it can start without the archive.
-- ARGV    4 for how many ms they stay after they were archived  5 the most tasks
--         then per task that the caller has looked up in the database: id, its revision there or 0
-- Returns {how many tasks it is done with, {{id, created} to look up first}, {}}
if not bound() or on_hold() then
  return
end
local SHORT_RESULT = 200
local before, done = now - ARGV[4], 0
local ids = due_in('output', before, ARGV[5])
local full = #ids == tonumber(ARGV[5])

-- Returns the ids that the workflow's unended tasks need, as a set.
local needed_in = {}
local function needed_by_workflow(workflow)
  if not needed_in[workflow] then
    local needed, seen = {}, {}
    for _, id in ipairs(members_of(workflow)) do
      local status = fields(space .. 'task:' .. id, 'status')[1]
      local needs = status and not final[status] and redis.call('HGET', space .. 'task:' .. id, 'needs')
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
  local revision, created = archived_revision(id, task)
  local workflow, linked, stub, result = unpack(fields(task, 'workflow', 'linked', 'stub', 'result'), 1, 4)
  if not revision or stub then
    -- `mark` adds it again.
    return redis.call('ZREM', archive .. 'output', id)
  elseif linked and awaited(task) or workflow and needed_by_workflow(workflow)[id] then
    redis.call('ZADD', archive .. 'output', postponed(before, full), id)
    return full
  elseif confirmed(id, task, revision, created) then
    drop_logs(task)
    if #(result or '') > SHORT_RESULT then
      redis.call('HDEL', task, 'result')
      redis.call('HSET', task, 'resultLeft', 1)
      compact(task)
    end
    return redis.call('ZREM', archive .. 'output', id)
  end
end

for _, id in ipairs(ids) do
  done = done + (drop(id, space .. 'task:' .. id) and 1 or 0)
end
return { done, unchecked, {} }
