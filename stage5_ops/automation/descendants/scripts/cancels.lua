-- Finds tasks that a cancel of their step or ancestor will soon reach.
local Lanes = require 'stage5_ops.base.store.scripts.lanes'
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

-- Returns whether a cancel is still being passed on below the task with this path, or below one of its ancestors.
local function family_cancel_comes(path)
  if redis.call('EXISTS', space .. 'descendants:cancels') == 1 then
    for last in string.gmatch(path, '()[,/]') do
      if redis.call('HEXISTS', space .. 'descendants:cancels', string.sub(path, 1, last)) == 1 then
        return true
      end
    end
  end
end

-- Returns whether a running task of a family is being cancelled. It can submit nothing, so it often fails
-- before it is stopped.
local function cancelled_in_family(task)
  local path, cancelled, workflow, when = hmget(task, 'ancestry', 'cancelRequested', 'workflow', 'when')
  return path and (cancelled == '1' or not (workflow and when == 'always') and family_cancel_comes(path))
end

-- Returns whether a cancel is on its way to this task, from a step around it. Task-managers pass a cancel inwards, one
-- child run at a time. It does not reach a step with `when: always`, or anything inside such a step.
-- A script that cancels nothing can pass a table `known`, which keeps the answers for the steps around tasks.
local function cancel_comes(id, known)
  if not string.find(id, '.', 1, true) then
    return false
  end
  local step, when = hmget(space .. 'task:' .. id, 'itemOf', 'when')
  local outer = step or when ~= 'always' and (Nesting.nesting_of(id) or {}).parent
  known = known or {}
  if outer and known[outer] == nil then
    local phase, cancelled = hmget(space .. 'task:' .. outer, 'unresolved', 'cancelRequested')
    known[outer] = phase == 'open' and (cancelled == '1' or cancel_comes(outer, known))
  end
  return outer and known[outer] or false
end

-- Returns `cancel_comes` for a task that was taken from a queue, and then sets the task aside. With the task's `ancestry`
-- as `path`, the cancel of an ancestor counts too.
local function leave_to_cancel(id, path, known)
  return (cancel_comes(id, known) or path and family_cancel_comes(path))
    and redis.call('ZADD', space .. 'queue:delayed', Time.now + Lanes.repair_after(id, Queue.RECHECK_MS), id)
end

-- The same for `assign`, during which no step is cancelled.
local known_to_assign = {}
local function keep_from_agents(task)
  return leave_to_cancel(task.id, task.ancestry, known_to_assign)
end

-- Removes an ended task from descendants:open (descendants.lua), so that no cancel has to reach it.
local function close_descendant(task)
  redis.call('ZREM', space .. 'descendants:open', task.ancestry .. ' ' .. task.id)
end

return {
  family_cancel_comes = family_cancel_comes, cancelled_in_family = cancelled_in_family, cancel_comes = cancel_comes,
  leave_to_cancel = leave_to_cancel, keep_from_agents = keep_from_agents, close_descendant = close_descendant,
}
