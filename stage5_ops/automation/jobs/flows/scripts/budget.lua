-- The outermost run of a task, which is the workflow around all its child runs, and the budget of tasks that it has.
-- Its hash has `taskCount` once a step has added tasks, and in `taskLimit` the highest limit that the count was checked
-- against. Each step that has added tasks has their number in `tasksBelow`.
-- Descendants (descendants.lua) count in the `taskCount` of the head of their family.
local Clock = require 'lib.clock'
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local Status = require 'lib.status'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'

-- Stores the number of tasks of a run or a family, and the limit that it was checked against.
local function store_count(counter, total, limit)
  local highest, created = hmget(counter, 'taskLimit', 'createdAt')
  limit = math.max(limit, tonumber(highest or 0))
  redis.call('HSET', counter, 'taskCount', string.format('%d', total), 'taskLimit', string.format('%d', limit))
  if not created then
    Clock.delete_after(counter, 30 * 86400000) -- No retention removes the counter of a family without its head.
  end
end

-- Returns the budget that applies to a task, and the hashes of that task and of the steps around it.
-- Steps with `when: always`, and the steps inside them, have a reserve, so that a run without budget still cleans up.
local CLEAN_UP_RESERVE = 10000
local function limit_for(id, budget)
  local steps, limit = {}, budget
  while id do
    steps[#steps + 1] = space .. 'task:' .. id
    if hmget(steps[#steps], 'when') == 'always' then
      limit = budget + math.min(budget, CLEAN_UP_RESERVE)
    end
    id = (Nesting.nesting_of(id) or {}).parent
  end
  return limit, steps
end

-- Records that a step adds `count` tasks to its outermost run. They replace those that it has added before, so repeated
-- calls and retries cost nothing. Returns false, and changes nothing, if the run would exceed its budget.
local function spend_budget(id, count, budget)
  local nesting, more = Nesting.nesting_of(id), count - (hmget(space .. 'task:' .. id, 'tasksBelow') or 0)
  if not nesting or more == 0 then
    return true
  end
  local total, limit, steps = Nesting.task_count(nesting) + more, limit_for(id, budget)
  if more > 0 and total > limit then
    return false
  end
  for _, step in ipairs(steps) do
    redis.call('HINCRBY', step, 'tasksBelow', string.format('%d', more))
  end
  store_count(nesting.counter, total, limit)
  return true
end

-- Returns how many tasks a step may add to the `waiting` ones, of which there may be `bound`. A run leaves room for as
-- many other tasks as it has, up to half of the bound. Each level further inside leaves fewer, down to a tenth, so that
-- waiting items don't take the room that their own child runs need.
local function room_under(bound, waiting, id, is_child_run)
  local nesting, room = Nesting.nesting_of(id), bound - waiting
  if not nesting then
    return room
  end
  local level = 2 * nesting.depth + (is_child_run and 2 or 1)
  return room - math.floor(math.min(Nesting.task_count(nesting), bound / 2) * (0.2 + 0.8 / level))
end

-- Returns the room of a step under the server's bound and its project's maxWaiting. If the quota leaves less, the second
-- value is the project.
local function room_for(id, bound, is_child_run)
  local room = room_under(bound, redis.call('ZCARD', Status.index.PENDING), id, is_child_run)
  local project = Quotas.project_of_task(id)
  local most = Quotas.quota_of(project, 'maxWaiting')
  local own = most and room_under(most, ProjectIndexes.count_in_project(project, 'PENDING'), id, is_child_run) or room
  return math.min(room, own), own < room and project
end

-- Returns whether a step may start a child run of `count` tasks now. If there is no room, an outermost run can still have
-- one more child run at each depth. Otherwise, steps that fill the queue would wait for each other for ever.
-- With these extra child runs, all runs together exceed the bound by at most another bound for each depth. The same
-- holds for maxWaiting.
local function has_room_for_child(id, count, bound)
  local nesting = Nesting.nesting_of(id)
  if not nesting then
    return true
  end
  local waiting, field = space .. 'run:' .. nesting.run .. ':full', 'extraChild:' .. nesting.depth
  if count > room_for(id, bound, true) then
    local other, project = hmget(nesting.key, field) or id, Quotas.project_of_task(id)
    local most = Quotas.quota_of(project, 'maxWaiting')
    if other ~= id and hmget(space .. 'task:' .. other, 'unresolved') == 'open'
      or most and ProjectIndexes.count_in_project(project, 'PENDING') + count > most * (2 + nesting.depth)
      or redis.call('ZCARD', Status.index.PENDING) + count > bound * (2 + nesting.depth) then
      redis.call('ZADD', waiting, nesting.depth, id)
      redis.call('PEXPIRE', waiting, 600000)
      return false
    end
    redis.call('HSET', nesting.key, field, id)
  end
  redis.call('ZREM', waiting, id)
  return true
end

-- Called when a step ends. Wakes two steps that wait for room for their child runs, so that the number of child runs can
-- grow again. This is only a hint: each of them also checks by itself.
local function pass_room_on(id)
  local nesting = Nesting.nesting_of(id)
  if nesting then
    local waiting = space .. 'run:' .. nesting.run .. ':full'
    redis.call('ZREM', waiting, id)
    for _, other in ipairs(redis.call('ZRANGEBYSCORE', waiting, nesting.depth, nesting.depth, 'LIMIT', 0, 2)) do
      redis.call('ZREM', waiting, other)
      Steps.wake_step(other)
    end
  end
end

-- Returns the script's answer if a new child run exceeds the budget or a quota, and the room for its tasks.
local function room_for_child(run, bounds)
  local count = #run.tasks
  bounds.only_total = true -- The quota is checked here, with the exceptions for child runs.
  if Followers.cause_is_gone(run) then
    return nil, count -- `refuse_workflow` refuses it.
  elseif not spend_budget(run.parent, count, bounds.budget) then
    return { 'OVER_BUDGET', run.id }, 0
  elseif has_room_for_child(run.parent, count, bounds.waiting) then
    return nil, count
  end
  local _, project = room_for(run.parent, bounds.waiting, true)
  return project and { 'FULL', run.id, Quotas.quota_reason(project, count) }, 0
end

return {
  store_count = store_count, limit_for = limit_for, spend_budget = spend_budget, room_for = room_for,
  pass_room_on = pass_room_on, room_for_child = room_for_child,
}
