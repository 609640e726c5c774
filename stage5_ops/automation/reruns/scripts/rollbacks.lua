-- Retries after a rollback. The field `undoes` of a rollback has the steps that it is for. With `onEach: {reached: STEP}`,
-- each of its tasks also has the id of STEP's task for the same machine in `reached`. Once it has begun, that work counts
-- as undone, and a retry redoes it.
-- set_ups.lua has the rule for clean-ups.
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Handlers = require 'stage5_ops.automation.jobs.flows.scripts.handlers'
local OldRollbacks = require 'stage5_ops.automation.reruns.scripts.old_rollbacks'
local Status = require 'lib.status'

local function step_of(id, workflow)
  return string.match(id, '^[^.]*', #workflow + 2)
end

-- Returns the ids of the tasks of steps whose names are separated by blanks, without the items of `forEach`.
local function tasks_of(steps, workflow)
  local ids = {}
  for step in string.gmatch(steps, '%S+') do
    local id, number = workflow .. '.' .. step, 0
    local is_single = hmget(space .. 'task:' .. id, 'workflow') == workflow
    ids[#ids + 1] = is_single and id or nil
    while not is_single and hmget(space .. 'task:' .. id .. '.' .. number, 'workflow') == workflow do
      ids[#ids + 1], number = id .. '.' .. number, number + 1
    end
  end
  return ids
end

-- Returns the names of the steps that a task undoes, separated by blanks; or false.
local function undone_steps(task)
  local undoes, when = hmget(task, 'undoes', 'when')
  undoes = undoes or when == 'failure' and OldRollbacks.missing_undoes(task)
  return undoes ~= '' and undoes
end

-- Returns whether this task has rolled back or cleaned up, wholly or in part, the work that it names.
local function has_undone_work(task)
  return undone_steps(task) and Beginnings.began_since(task, '')
end

-- Called with each task that a retry repeats because of a rollback. It gets a new child run, and if it is a rollback
-- itself, it has not undone the new attempt.
local function start_afresh(task)
  redis.call('HDEL', task, 'child', 'childRound')
  if has_undone_work(task) then
    redis.call('HDEL', task, 'began')
  end
end

-- Adds a task and all steps after it to the plan of a retry (retry.lua), and to its set `afresh`.
local function redo(plan, id, follows)
  local status, deleted, workflow = hmget(space .. 'task:' .. id, 'status', 'deleted', 'workflow')
  if plan.afresh[id] or deleted or not workflow then
    return
  end
  plan.afresh[id] = true
  if Status.final[status] then
    plan.follow(id, follows)
  end
  for _, list in ipairs(plan.graph_of(workflow)[id] or {}) do
    for _, later in ipairs(plan.redone_lists[list] and {} or list) do
      redo(plan, later, id)
    end
    plan.redone_lists[list] = true
  end
end

-- Called when a retry reaches a task with `when: failure`, or needs the set-up of a clean-up. The work that this task has
-- undone runs again too. Returns false if it has begun in the child run of a machine instead, because only a new child
-- run can follow that.
local function redo_undone(id, workflow, plan)
  local task = space .. 'task:' .. id
  plan.clean_ups = plan.clean_ups or {}
  plan.clean_ups[id] = hmget(task, 'status') or nil
  if has_undone_work(task) then
    plan.afresh, plan.redone_lists, plan.redone_by = plan.afresh or {}, plan.redone_lists or {}, plan.redone_by or {}
    local reached = hmget(task, 'reached')
    local step = workflow .. '.' .. step_of(id, workflow)
    if reached then
      redo(plan, reached, id)
    elseif not plan.redone_by[step] then
      -- All tasks of a step undo the same work.
      plan.redone_by[step] = true
      for _, undone in ipairs(tasks_of(undone_steps(task), workflow)) do
        -- A retry would only copy its result again, and go on without its work.
        plan.undone_copy = plan.undone_copy or Beginnings.is_reused(space .. 'task:' .. undone) and undone
        redo(plan, undone, id)
      end
    end
    return true
  end
  return not (workflow and hmget(space .. 'workflow:' .. workflow, 'machine') and Beginnings.ever_began(task))
end

-- Removes the tasks that start afresh from those that a plan keeps.
local function drop_from_kept(plan)
  for at = #plan.kept, 1, -1 do
    if plan.afresh[plan.kept[at]] then
      table.remove(plan.kept, at)
    end
  end
end

-- Returns the machine of a task of an `onEach` step, and that step's name; or nothing.
local each_by_run = {}
local function machine_and_step(id, workflow)
  local step, number = string.match(string.sub(id, #workflow + 2), '^(.*)%.(%d+)$')
  each_by_run[workflow] = each_by_run[workflow] or step and decoded(hmget(space .. 'workflow:' .. workflow, 'each'))
  local chosen = step and each_by_run[workflow][step]
  return chosen and chosen.agents[tonumber(number) + 1], step
end

-- Returns the ids of these tasks and of all that they need, directly or not.
local function with_all_needs(ids)
  local found, seen, at = { unpack(ids) }, {}, 1
  while found[at] do
    local needs = hmget(space .. 'task:' .. found[at], 'needs') or ''
    for _, need in ipairs(seen[needs] and {} or decoded(needs)) do
      found[#found + 1], seen[need] = not seen[need] and need or nil, true
    end
    seen[needs], at = true, at + 1
  end
  return found
end

-- Called after a retry. `plan.clean_ups` has the earlier status of each task that `redo_undone` was called with.
-- A task whose rollbacks had all succeeded has nothing left to undo.
local function on_retried(plan, reopened)
  local undone = {}
  for id, status in pairs(plan.clean_ups) do
    local reached, workflow = hmget(space .. 'task:' .. id, 'reached', 'workflow')
    if reopened[id] and workflow then
      Handlers.follow_retry(space .. 'task:' .. id)
    end
    if reached and reopened[reached] then
      undone[reached] = undone[reached] ~= false and status == 'SUCCESS'
    end
  end
  for id, wholly in pairs(undone) do
    if wholly then
      redis.call('HDEL', space .. 'task:' .. id, 'began')
    end
  end
end

return {
  start_afresh = start_afresh, redo_undone = redo_undone, drop_from_kept = drop_from_kept,
  machine_and_step = machine_and_step, on_retried = on_retried, step_of = step_of, tasks_of = tasks_of,
  undone_steps = undone_steps, has_undone_work = has_undone_work, with_all_needs = with_all_needs,
}
