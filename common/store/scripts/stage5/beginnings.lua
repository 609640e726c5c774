-- Whether a task has ever begun, for rollbacks.

-- Decides by a task's fields. A server step has `startedAt` too, but no agent has started it.
local function has_begun(began, started, plan)
  return began or started and not string.find(plan or '', '^{"kind"')
end

-- Returns whether an agent has ever started this task, or a task of one of its child runs.
local function ever_began(task)
  return has_begun(hmget(task, 'began', 'startedAt', 'step'))
end

-- Called when a retry has deleted the `startedAt` of a workflow's task. `task` has the fields from before.
local function keep_beginning(task)
  if has_begun(task.began, task.startedAt, task.step) then
    redis.call('HSET', task.key, 'began', 1)
  end
end

-- Called when a child run ends, because it may leave Redis before a rollback is judged.
local function pass_beginning_up(run, step)
  local id, names = hmget(run, 'workflowId', 'tasks')
  for name in string.gmatch(hmget(step, 'unresolved') and names or '', '%S+') do
    if ever_began(space .. 'task:' .. id .. '.' .. name) then
      return redis.call('HSET', step, 'began', 1)
    end
  end
end

return { ever_began = ever_began, keep_beginning = keep_beginning, pass_beginning_up = pass_beginning_up }
