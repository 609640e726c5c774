-- Updates a job when one of its runs leaves Redis.
local Retention = require 'lib.retention'

-- Updates the jobs of a task that is about to leave Redis.
local function on_remove(task, id, workflow, job)
  local workflow_job = workflow and hmget(space .. 'workflow:' .. workflow, 'job')
  if job and job ~= workflow_job then
    Retention.remember(space .. 'job:' .. job, 'task:' .. id, task)
    redis.pcall('ZREM', space .. 'job:' .. job .. ':runs', 'task:' .. id)
    redis.pcall('ZREM', space .. 'job:' .. job .. ':numbers', 'task:' .. id)
  end
  if workflow_job then
    Retention.remember(space .. 'job:' .. workflow_job, 'workflow:' .. workflow, task)
  end
end

-- The same for a workflow.
local function on_remove_workflow(id)
  redis.call('UNLINK', space .. 'values:' .. id)
  local job, line = hmget(space .. 'workflow:' .. id, 'job', 'inLine')
  if line then
    redis.pcall('ZREM', space .. line, id)
  end
  if job then
    redis.pcall('ZREM', space .. 'job:' .. job .. ':runs', 'workflow:' .. id)
    redis.pcall('ZREM', space .. 'job:' .. job .. ':numbers', 'workflow:' .. id)
    redis.pcall('ZREM', space .. 'job:' .. job .. ':line', id)
  end
end

return { on_remove = on_remove, on_remove_workflow = on_remove_workflow }
