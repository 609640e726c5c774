-- Whether a task has begun, for rollbacks. A retry after a successful rollback forgets the earlier attempts.
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'

-- A server step has `startedAt` too, but no agent has started it.
local function is_server_step(plan)
  return string.find(plan or '', '^{"kind"')
end

-- Returns whether a task takes its result from an earlier run, instead of running.
local function is_reused(task)
  return string.find(hmget(task, 'step') or '', '^{"kind":"reuse"')
end

-- Decides by a task's fields.
local function has_begun(began, started, plan, failed_start)
  return began or started and started ~= failed_start and not is_server_step(plan)
end

-- Returns whether an agent has started the command of this task, or of a task of one of its child runs.
local function ever_began(task)
  return has_begun(hmget(task, 'began', 'startedAt', 'step', 'failedStart'))
end

-- Returns when a task, or a task of its child run, has last started; or ''.
local function last_start(task)
  local plan, inner, started, failed_start, earlier =
    hmget(task, 'step', 'innerStart', 'startedAt', 'failedStart', 'earlierStart')
  if is_server_step(plan) then
    return inner or ''
  end
  return started ~= failed_start and started or earlier or ''
end

-- Returns whether a task, one of its items or a task of their child runs has started since a time. '' is for any time.
local function began_since(task, since)
  for number = 0, (hmget(task, 'itemsMade') or 0) - 1 do
    if began_since(task .. '.' .. number, since) then
      return true
    end
  end
  if since == '' then
    return ever_began(task)
  end
  return last_start(task) >= since
end

-- Returns whether a task belongs to a step with `onEach`, or starts a job that has one at any depth.
local function is_rollout(id, workflow)
  if Rollbacks.machine_and_step(id, workflow) then
    return true
  end
  local plan = hmget(space .. 'task:' .. id, 'step')
  for job, kept in pairs(is_server_step(plan) and decoded(plan).revisions or {}) do
    local definition = hmget(space .. 'job:' .. job .. ':revisions', string.format('%d', kept.number))
    if string.find(definition or '', '"onEach":[t[{]') then
      return true
    end
  end
end

-- Called when an agent could not start a command, for example without its `cwd`. That start does not count, unless an
-- earlier attempt since the last retry has run.
local function note_failed_start(task)
  local starts = 0
  for _, text in ipairs(redis.pcall('LRANGE', task.history, 0, -1)) do
    local entry = decoded(text)
    local change = entry.verb == 'start' and 1 or entry.reason == 'SPAWN_ERROR' and -1 or 0
    starts = entry.verb == 'retry' and 0 or starts + change
  end
  if starts == 1 and task.startedAt then
    redis.call('HSET', task.key, 'failedStart', task.startedAt)
  end
end

-- Called when a retry has deleted the `startedAt` of a workflow's task. `task` has the fields from before.
local function keep_beginning(task)
  if has_begun(task.began, task.startedAt, task.step, task.failedStart) then
    redis.call('HSET', task.key, 'began', 1)
  end
  if task.startedAt and task.startedAt ~= task.failedStart then
    redis.call('HSET', task.key, 'earlierStart', task.startedAt, 'earlierStatus', task.status)
  end
  redis.call('HDEL', task.key, 'failedStart')
end

-- Called when a child run ends, because it may leave Redis before a rollback is judged.
local function pass_beginning_up(run, step)
  if not hmget(step, 'unresolved') then
    return
  end
  local id, names = hmget(run, 'workflowId', 'tasks')
  local began, latest = false, hmget(step, 'innerStart') or ''
  for name in string.gmatch(names or '', '%S+') do
    local task = space .. 'task:' .. id .. '.' .. name
    local started = last_start(task)
    began, latest = began or ever_began(task), started > latest and started or latest
    if began and latest >= (hmget(step, 'startedAt') or '') then
      break
    end
  end
  redis.call('HSET', step, 'innerStart', latest, unpack(began and { 'began', 1 } or {}))
end

return {
  ever_began = ever_began, began_since = began_since, is_rollout = is_rollout, is_reused = is_reused,
  note_failed_start = note_failed_start, keep_beginning = keep_beginning, pass_beginning_up = pass_beginning_up,
}
