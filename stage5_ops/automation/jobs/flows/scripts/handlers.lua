-- Skips handlers that have nothing to do. A handler is a step with `when: failure` or `when: always`.
-- One that undoes other steps is a rollback or a clean-up, and runs only if one of those has begun since it last succeeded.
-- The field `undoneAt` is the time of the retry after that success, and `undoesSince` that of the retry which it follows.
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

-- Returns whether a task has begun since a time among those that a field `needs` leads to. A handler that has succeeded
-- does not count. Machines have the same field, so it is examined once.
local examined = {}
local function anything_began(needs, since)
  local question = since .. (needs or '')
  if examined[question] == nil then
    examined[question] = false
    for _, id in ipairs(decoded(needs)) do
      local task = Status.read(id, space .. 'task:' .. id, nil, { 'status', 'needs', 'when' })
      local is_idle = task.needs and (task.when or 'success') ~= 'success' and task.status == 'SUCCESS'
      if not is_idle and Beginnings.began_since(task.key, since) or anything_began(task.needs, since) then
        examined[question] = true
        break
      end
    end
  end
  return examined[question]
end

-- Returns whether one of these steps has begun since a time. The machines of a handler share the answer.
local answers = {}
local function has_work_to_undo(steps, workflow, since)
  local question = since .. workflow .. ' ' .. steps
  if answers[question] == nil then
    answers[question] = false
    for _, id in ipairs(Rollbacks.tasks_of(steps, workflow)) do
      local key = space .. 'task:' .. id
      -- The work of a step that has the result of an earlier run is in place, until this handler has undone it.
      if Beginnings.began_since(key, since) or since == '' and hmget(key, 'reusedFrom') then
        answers[question] = true
        break
      end
    end
  end
  return answers[question]
end

-- Returns whether any work or rollback of a run has begun since a time. Its rollbacks share the answer.
local of_runs = {}
local function run_began(workflow, since)
  local question = since .. workflow
  if of_runs[question] == nil then
    of_runs[question] = false
    for name in string.gmatch(Workflows.step_names(space .. 'workflow:' .. workflow), '%S+') do
      local key = space .. 'task:' .. workflow .. '.' .. name
      local when = hmget(key, 'when') or 'success'
      local counts = when == 'success' or when == 'failure' and Rollbacks.undone_steps(key)
      if counts and Beginnings.began_since(key, since) then
        of_runs[question] = true
        break
      end
    end
  end
  return of_runs[question]
end

-- Returns whether a handler follows a retry in which nothing before it has begun, as when nobody has approved that retry.
-- A rollback also comes after steps that it does not need.
local function follows_idle_retry(task, is_rollback)
  local parent, since = hmget(space .. 'workflow:' .. task.workflow, 'parent'), task.undoesSince or ''
  -- A retry can also start a new child run, whose tasks have no mark.
  local is_repeated = parent and tonumber(hmget(space .. 'task:' .. parent, 'attempt') or 0) > 1
  return (task.undoesSince or is_repeated) and not anything_began(task.needs, since)
    and not (is_rollback and run_began(task.workflow, since))
end

-- A skipped clean-up passes on how its needs have ended. A rollback must not, or it would stop those behind it.
local function nothing_began(task, causes)
  local passed_on = task.when == 'always' and causes or {}
  return { failure = passed_on.failure, cancel = passed_on.cancel, why = 'none of the work that it guards has begun' }
end

-- Called with a handler or a task with `reached` whose needs have ended with these `causes` (lib/judging.lua). Returns
-- the causes for which it is skipped, or nothing.
local function check(task, causes)
  redis.call('HSETNX', task.key, 'checkedSince', Time.stamp) -- For the history checker.
  local undone = Rollbacks.undone_steps(task.key)
  local undone_at, approval = hmget(task.key, 'undoneAt', 'approval')
  if task.reached and not Beginnings.began_since(space .. 'task:' .. task.reached, undone and undone_at or '') then
    return { ok = task.reached, why = '%s never began' }
  elseif undone and not task.reached and not has_work_to_undo(undone, task.workflow, undone_at or '') then
    return nothing_began(task, causes)
  elseif task.when == 'failure' then
    return follows_idle_retry(task, undone) and { why = 'nothing has begun since the retry' } or causes.stopped
  elseif task.when == 'always' and not (undone or task.reached) and (causes.failure or causes.cancel) then
    local would_ask = causes.cancel and task.unapproved and not decoded(approval).state
    local is_costly = would_ask or Beginnings.is_rollout(task.id, task.workflow)
    return is_costly and not anything_began(task.needs, undone_at or '') and nothing_began(task, causes)
  end
end

-- Called when a handler is retried. `task` has the fields from before.
local function on_retry(task)
  if task.status == 'SUCCESS' then
    redis.call('HSET', task.key, 'undoneAt', Time.stamp)
  end
  -- If it follows other work, `follow_retry` comes next.
  redis.call('HDEL', task.key, 'undoesSince')
end

-- Called with a step that waits again because the work before it runs again.
local function follow_retry(key)
  if hmget(key, 'when') == 'failure' then
    redis.call('HSET', key, 'undoesSince', Time.stamp)
  end
end

-- Called with a new task for a machine that a run gets later. A rollback does not undo what has succeeded until now.
local function on_added_machine(key)
  if hmget(key, 'when') == 'failure' then
    redis.call('HSET', key, 'undoesSince', Time.stamp, 'undoneAt', Time.stamp)
  end
end

return { check = check, on_retry = on_retry, follow_retry = follow_retry, on_added_machine = on_added_machine }
