-- After `dts retry --include`, a workflow has the new bundle of each step in its field `files:<step>`.
local History = require 'lib.history'

-- Returns that field for a task of a workflow.
local function field_of(id, workflow)
  return 'files:' .. string.match(id, '^[^.]*', #workflow + 2)
end

-- Called when a task is retried. It may have been running or successful when its step got new files.
local function catch_up(task)
  local bundle = hmget(space .. 'workflow:' .. task.workflow, field_of(task.id, task.workflow))
  if bundle and bundle ~= task.files then
    redis.call('HSET', task.key, 'files', bundle)
    redis.call('RPUSH', task.history,
      History.entry('files', task.status, task.status, task.attempt, ',"oldFiles":' .. cjson.encode(task.files)))
  end
end

return { field_of = field_of, catch_up = catch_up }
