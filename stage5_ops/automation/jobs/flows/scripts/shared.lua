-- Gives a task that is added to a workflow the workflow's time of creation, by which the archive finds its tasks.
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Time = require 'lib.time'

local scores = {}
local function backdate(task, id, job, created_at)
  scores[created_at] = scores[created_at] or string.format('%d', Time.instant(created_at))
  local created_ms = scores[created_at]
  redis.call('HSET', task, 'createdAt', created_at)
  redis.call('ZADD', space .. 'tasks:all', created_ms, id)
  ProjectIndexes.index_by_project(task, id, space .. 'tasks:all', created_ms)
  if job then
    redis.call('ZADD', space .. 'job:' .. job .. ':runs', 'XX', created_ms, 'task:' .. id)
  end
end

return { backdate = backdate }
