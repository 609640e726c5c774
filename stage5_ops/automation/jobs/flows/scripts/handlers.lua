-- Skips handlers whose work never began. A handler is a step with `when: failure` or `when: always`.
-- A rollback with `undoes` guards exactly those steps. Any other handler guards the steps that it needs, and in place of a
-- skipped one the steps that this one needs. If it works on machines and follows rollouts, it guards the nearest of those,
-- and the earlier steps that it names.
-- Its field `undoesSince` is the time of the retry that it follows, and `undoneAt` that of the retry after its last success.
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

-- Returns whether a task was skipped, and not because another task of its own step has stopped that step.
local function was_passed_over(task, workflow)
  local how, cause = string.match(task.cause or '', '^(%l+) (%S+)$')
  return how == 'ok' or how and Rollbacks.step_of(cause, workflow) ~= Rollbacks.step_of(task.id, workflow)
end

local function guarded_work_began(before, on_machines)
  if on_machines and before.has_rollout then
    return before.rollout
  end
  return before.needed
end

local MOST_NAMED = 10
local function add_names(found, names)
  for _, name in ipairs(names or {}) do
    found.any = found.any or {}
    if not found.any[name] and #found.any < MOST_NAMED then
      found.any[name] = true
      table.insert(found.any, name)
    end
  end
end

-- Describes what has begun since a time among the tasks that a field `needs` leads to: `any` of them, a `needed` one,
-- one that is `named` there, or a `rollout` or a step after it. `any` lists their steps.
-- Machines have the same field, so it is examined once.
local examined = {}
local function examine(needs, workflow, since)
  examined[since] = examined[since] or {}
  if not needs or examined[since][needs] then
    return examined[since][needs] or {}
  end
  local found = {}
  examined[since][needs] = found
  for _, id in ipairs(decoded(needs)) do
    local task = Status.read(id, space .. 'task:' .. id, nil, { 'status', 'needs', 'when', 'cause' })
    local before = examine(task.needs, workflow, since)
    local is_handler = task.needs and (task.when or 'success') ~= 'success'
    -- A clean-up does not count as work if nothing began before it.
    local is_idle = is_handler and task.status == 'SUCCESS' and not guarded_work_began(before, true)
    local began = not is_idle and Beginnings.began_since(task.key, since)
    local passes_on = is_idle or was_passed_over(task, workflow)
    add_names(found, began and { Rollbacks.step_of(id, workflow) })
    add_names(found, before.any)
    found.named = found.named or began
    found.needed = found.needed or began or passes_on and before.needed
    if not is_idle and Beginnings.is_rollout(id, workflow) then
      found.has_rollout = true
      found.rollout = found.rollout or began and Beginnings.reached_machines(task.key, since) or passes_on and before.rollout
    elseif before.has_rollout then
      found.has_rollout = true
      found.rollout = found.rollout or began or before.rollout
    end
  end
  return found
end

-- Returns the steps in the `undoes` of a rollback that have begun since a time, or nothing. Its machines share the answer.
local begun_by_step = {}
local function begun_steps_to_undo(task, since)
  local question = since .. task.needs .. task.undoes
  if not begun_by_step[question] then
    local found = {}
    for _, id in ipairs(Rollbacks.tasks_to_undo(task.needs, task.undoes, task.workflow)) do
      local key = space .. 'task:' .. id
      -- The work of a step that has the result of an earlier run is in place, until this rollback has undone it.
      local began = Beginnings.began_since(key, since) or since == '' and hmget(key, 'reusedFrom')
      add_names(found, began and { Rollbacks.step_of(id, task.workflow) })
    end
    begun_by_step[question] = found
  end
  return begun_by_step[question].any
end

-- Returns whether the author of a rollback has named this need. The field `valueNeeds` says that of the steps whose values
-- it uses. Where that is unknown (workflows/rollbacks.py), only a step that has not succeeded counts.
local function is_named(id, task, plan, value_needs)
  local step = Rollbacks.step_of(id, task.workflow)
  if value_needs[step] then
    return value_needs[step] == 'named'
  end
  local supplies_value = string.find(plan or '', '"task":' .. cjson.encode(step), 1, true)
  return not supplies_value or hmget(space .. 'task:' .. id, 'status') ~= 'SUCCESS'
end

-- Returns whether a step before the rollouts has begun that a rollback names, like a canary. A skipped one does not stand
-- for the step before it, which may be only a build.
local verdicts = {}
local function named_step_began(task, since)
  local question = since .. task.workflow .. '.' .. Rollbacks.step_of(task.id, task.workflow)
  if verdicts[question] == nil then
    verdicts[question] = false
    local plan, value_needs = hmget(task.key, 'step', 'valueNeeds')
    for _, id in ipairs(decoded(task.needs)) do
      local before = examine(cjson.encode({ id }), task.workflow, since)
      if before.named and not before.has_rollout and is_named(id, task, plan, decoded(value_needs)) then
        verdicts[question] = true
        break
      end
    end
  end
  return verdicts[question]
end

-- Returns whether a handler follows a retry in which nothing before it has begun.
local function follows_idle_retry(task)
  local parent = hmget(space .. 'workflow:' .. task.workflow, 'parent')
  -- A retry can also start a new child run, whose tasks have no mark.
  local is_repeated = parent and tonumber(hmget(space .. 'task:' .. parent, 'attempt') or 0) > 1
  return (task.undoesSince or is_repeated) and not examine(task.needs, task.workflow, task.undoesSince or '').any
end

local function warn(task)
  redis.call('HSET', task.key, 'runWarning', '{"kind":"nothing-begun","step":'
    .. cjson.encode(Rollbacks.step_of(task.id, task.workflow)) .. ',"message":"a step ran although nothing had begun"}\n')
  Warnings.warn_of_step(task.key)
end

-- Called when a rollback without `undoes` runs on machines although no rollout has begun. `ifUnclear` has the warning.
-- One that follows a rollout is always unclear then, and lacks that field only if it was created before 0.22.0.
local function warn_if_unclear(task, follows_rollout)
  local warning = hmget(task.key, 'ifUnclear') or follows_rollout and '{"kind":"unclear-rollback","step":'
    .. cjson.encode(Rollbacks.step_of(task.id, task.workflow))
    .. ',"message":"a rollback ran although no rollout had begun"}\n'
  if warning then
    redis.call('HSET', task.key, 'runWarning', warning)
    Warnings.warn_of_step(task.key)
  end
end

-- A retry withdraws the warning of a single command that has run. It still applies if its work has never begun.
local function warn_again(task)
  local has_run = Beginnings.ever_began(task.key) and not Beginnings.is_rollout(task.id, task.workflow)
  if has_run and not examine(task.needs, task.workflow, '').needed then
    warn(task)
  end
end

-- Describes all tasks of a step with `reached`: whether one `has_work`, and the latest `undone_at`.
local surveyed = {}
local function survey_machines(task)
  local prefix = string.match(task.key, '^(.*%.)%d+$')
  if not surveyed[prefix] then
    local step = { undone_at = '' }
    for number = 0, math.huge do
      local reached, undone_at = hmget(prefix .. number, 'reached', 'undoneAt')
      if not reached then
        break
      end
      step.has_work = step.has_work or Beginnings.ever_began(space .. 'task:' .. reached)
      if undone_at and undone_at > step.undone_at then
        step.undone_at = undone_at
      end
    end
    surveyed[prefix] = step
  end
  return surveyed[prefix]
end

-- Returns the names of the steps that have begun before a skipped rollback, and that it has not undone; or nothing.
local function steps_left_behind(task)
  if not task.reached then
    local since = hmget(task.key, 'undoneAt') or ''
    if task.undoes then
      return begun_steps_to_undo(task, since)
    end
    return examine(task.needs, task.workflow, since).any
  elseif Beginnings.ever_began(space .. 'task:' .. task.reached) then
    return { Rollbacks.step_of(task.reached, task.workflow) }
  elseif task.undoes then
    return
  end
  -- Leaving out only some machines is the purpose of `reached`.
  local step = survey_machines(task)
  return not step.has_work and examine(task.needs, task.workflow, step.undone_at).any
end

local function warn_of_skip(task)
  redis.call('HSET', task.key, 'ruledOutAt', Time.stamp) -- For the history checker.
  local begun = steps_left_behind(task)
  -- A single command that has run needlessly keeps that warning.
  if begun and not hmget(task.key, 'runWarning') then
    redis.call('HSET', task.key, 'runWarning', '{"kind":"rollback-skipped","step":'
      .. cjson.encode(Rollbacks.step_of(task.id, task.workflow)) .. ',"begun":' .. cjson.encode({ unpack(begun) })
      .. ',"message":"a rollback was skipped although a step had begun"}\n')
    Warnings.warn_of_step(task.key)
  end
end

local NOTHING_BEGAN = 'none of the work that it guards has begun'

-- A single command without `undoes` may be an alarm, so it runs with a warning.
local function why_needless(task, causes)
  if task.when == 'failure' and follows_idle_retry(task) then
    warn_again(task)
    return { why = 'nothing has begun since the retry' }
  elseif task.reached then
    return not Beginnings.ever_began(space .. 'task:' .. task.reached) and { ok = task.reached, why = '%s never began' }
  elseif not (causes.failure or causes.cancel) then
    return
  end
  local undone_at, approval = hmget(task.key, 'undoneAt', 'approval')
  if task.undoes then
    return not begun_steps_to_undo(task, undone_at or '') and { why = NOTHING_BEGAN }
  end
  local before = examine(task.needs, task.workflow, undone_at or '')
  local on_machines = Beginnings.is_rollout(task.id, task.workflow)
  if task.when == 'always' then
    local would_ask = causes.cancel and task.unapproved and not decoded(approval).state
    return (on_machines or would_ask) and not before.any
      and { failure = causes.failure, cancel = causes.cancel, why = NOTHING_BEGAN }
  elseif not on_machines then
    return not before.needed and warn(task)
  elseif not (guarded_work_began(before, true) or named_step_began(task, undone_at or '')) then
    return { why = NOTHING_BEGAN }
  elseif not before.rollout then
    warn_if_unclear(task, before.has_rollout)
  end
end

-- Called with a handler or a task with `reached` whose needs have ended with these `causes` (lib/judging.lua). Returns
-- the causes for which it is skipped, or nothing.
local function check(task, causes)
  redis.call('HSETNX', task.key, 'checkedSince', Time.stamp) -- For the history checker.
  -- The `undoes` of a clean-up matters only for a retry.
  task.undoes = task.when == 'failure' and hmget(task.key, 'undoes')
  local needless = why_needless(task, causes)
  if needless and task.when == 'failure' then
    warn_of_skip(task)
  end
  return needless
end

local ended = {}
local function have_ended(needs)
  if ended[needs] == nil then
    ended[needs] = true
    for _, id in ipairs(decoded(needs)) do
      ended[needs] = ended[needs] and Status.final[hmget(space .. 'task:' .. id, 'status')] or false
    end
  end
  return ended[needs]
end

-- Called when a handler is retried. `task` has the fields from before. If it is retried alone, it follows no retry.
local function on_retry(task)
  if task.status == 'SUCCESS' then
    redis.call('HSET', task.key, 'undoneAt', Time.stamp)
  end
  if have_ended(task.needs) then
    redis.call('HDEL', task.key, 'undoesSince')
  end
end

-- Called with a step that waits again because the work before it runs again.
local function follow_retry(key)
  if hmget(key, 'when') == 'failure' then
    redis.call('HSET', key, 'undoesSince', Time.stamp)
  end
end

return { check = check, on_retry = on_retry, follow_retry = follow_retry }
