-- Steps with `onEach: {reached: STEP}`. Each of their tasks has the id of STEP's task for the same machine in `reached`.
-- With `when: failure` such a task is a rollback: once it has begun, the work of that other task counts as undone.

-- Returns whether an agent has ever started this task, or a task of one of its child runs.
local function ever_began(task)
  local began, started, plan = unpack(fields(task, 'began', 'startedAt', 'step'), 1, 3)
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
  local id, names = unpack(fields(run, 'workflowId', 'tasks'), 1, 2)
  for name in string.gmatch(fields(step, 'unresolved')[1] and names or '', '%S+') do
    if ever_began(space .. 'task:' .. id .. '.' .. name) then
      return redis.call('HSET', step, 'began', 1)
    end
  end
end

-- Returns the id of the task that this one has rolled back, wholly or in part; or a false value.
local function undone_by(task)
  local reached, when = unpack(fields(task, 'reached', 'when'), 1, 2)
  return reached and when == 'failure' and ever_began(task) and reached
end

-- Called with each task that a retry repeats because of a rollback. It gets a new child run, and if it is a rollback
-- itself, it has not undone the new attempt.
local function start_afresh(task)
  redis.call('HDEL', task, 'child', 'childRound')
  if undone_by(task) then
    redis.call('HDEL', task, 'began')
  end
end
