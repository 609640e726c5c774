-- Whether a task has ever begun, for rollbacks.

-- Returns whether an agent has ever started this task, or a task of one of its child runs.
local function ever_began(task)
  local began, started, plan = fields(task, 'began', 'startedAt', 'step')
  return began or started and not string.find(plan or '', '^{"kind"')
end

-- Called before a retry deletes the `startedAt` of a workflow's task.
local function keep_beginning(task)
  if ever_began(task) then
    redis.call('HSET', task, 'began', 1)
  end
end

-- Called when a child run ends, because it may leave Redis before a rollback is judged.
local function pass_beginning_up(run, step)
  local id, names = fields(run, 'workflowId', 'tasks')
  for name in string.gmatch(fields(step, 'unresolved') and names or '', '%S+') do
    if ever_began(space .. 'task:' .. id .. '.' .. name) then
      return redis.call('HSET', step, 'began', 1)
    end
  end
end

return { ever_began = ever_began, keep_beginning = keep_beginning, pass_beginning_up = pass_beginning_up }
