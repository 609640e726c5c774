-- Retries after a rollback. A rollback says what it is for by `undoes`, or by `onEach: {reached: STEP}`; each of its tasks
-- then has the id of STEP's task for the same machine in `reached`. Once it has begun, that work counts as undone, and a
-- retry redoes it. After any other rollback, a retry warns of the work that it keeps.
-- set_ups.lua has the rule for clean-ups.
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Handlers = require 'stage5_ops.automation.jobs.flows.scripts.handlers'
local Status = require 'lib.status'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

local function step_of(id, workflow)
  return string.match(id, '^[^.]*', #workflow + 2)
end

-- Returns the ids in a field `needs` that belong to the steps in a field `undoes`.
local function tasks_to_undo(needs, undoes, workflow)
  local ids = {}
  for _, id in ipairs(decoded(needs)) do
    if string.find(' ' .. undoes .. ' ', ' ' .. step_of(id, workflow) .. ' ', 1, true) then
      table.insert(ids, id)
    end
  end
  return ids
end

-- Returns whether this task has rolled back or cleaned up, wholly or in part, the work that it names.
local function has_undone_work(task)
  local reached, undoes, when = hmget(task, 'reached', 'undoes', 'when')
  return (undoes or reached and when == 'failure') and Beginnings.began_since(task, '')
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
    local reached, needs, undoes = hmget(task, 'reached', 'needs', 'undoes')
    local step = workflow .. '.' .. step_of(id, workflow)
    if reached then
      redo(plan, reached, id)
    elseif not plan.redone_by[step] then
      -- All tasks of a step undo the same work.
      plan.redone_by[step] = id
      for _, undone in ipairs(tasks_to_undo(needs, undoes, workflow)) do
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

-- Called after a retry with a rollback that has `undoes` and had begun. Warns of those steps that take their results from
-- an earlier run, because a retry only copies these again.
local function warn_of_reused_steps(id, workflow)
  local needs, undoes = hmget(space .. 'task:' .. id, 'needs', 'undoes')
  local kept, named = {}, {}
  for _, undone in ipairs(tasks_to_undo(needs, undoes, workflow)) do
    local step = step_of(undone, workflow)
    if Beginnings.is_reused(space .. 'task:' .. undone) and not named[step] then
      kept[#kept + 1], named[step] = step, true
    end
  end
  if kept[1] then
    Warnings.add_warnings(space .. 'workflow:' .. workflow,
      '{"kind":"rolled-back","step":' .. cjson.encode(step_of(id, workflow)) .. ',"undone":' .. cjson.encode(kept) .. '}\n')
  end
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
  for _, id in pairs(plan.redone_by or {}) do
    warn_of_reused_steps(id, hmget(space .. 'task:' .. id, 'workflow'))
  end
  for id, wholly in pairs(undone) do
    if wholly then
      redis.call('HDEL', space .. 'task:' .. id, 'began')
    end
  end
end

-- Called after a retry. Looks for rollbacks with `onEach` but without `reached` or `undoes` that had begun.
-- Warns of their machines on which earlier tasks stay SUCCESS. A machine whose child run would go on gets a new one.
local function check_plain_rollbacks(plan)
  local rollbacks, by_step = {}, {}
  for n = 1, #plan.ids + #plan.followers do
    local id = plan.ids[n] or plan.followers[n - #plan.ids].id
    local when, reached, began, workflow, undoes =
      hmget(space .. 'task:' .. id, 'when', 'reached', 'began', 'workflow', 'undoes')
    local follows_work = n > #plan.ids or (plan.clean_ups or {})[id]
    local is_plain = when == 'failure' and not (reached or undoes)
    if follows_work and is_plain and began and machine_and_step(id, workflow) then
      local machine, step = machine_and_step(id, workflow)
      local name = workflow .. '.' .. step
      if not by_step[name] then
        by_step[name] = { workflow = workflow, step = step, ids = {}, on = {} }
        table.insert(rollbacks, by_step[name])
      end
      table.insert(by_step[name].ids, id)
      by_step[name].on[machine] = true
    end
  end
  for _, rollback in ipairs(rollbacks) do
    local kept, named = {}, {}
    for _, id in ipairs(with_all_needs(rollback.ids)) do
      local machine = machine_and_step(id, rollback.workflow)
      local status, phase
      if rollback.on[machine or ''] then
        status, phase = hmget(space .. 'task:' .. id, 'status', 'unresolved')
      end
      if status == 'SUCCESS' and not named[machine] then
        kept[#kept + 1], named[machine] = machine, true
      elseif status == 'PENDING' and phase ~= 'open' then
        start_afresh(space .. 'task:' .. id)
      end
    end
    if kept[1] then
      Warnings.add_warnings(space .. 'workflow:' .. rollback.workflow,
        '{"kind":"rolled-back","step":' .. cjson.encode(rollback.step)
        .. ',"machines":' .. cjson.encode(kept) .. ',"message":"a retry did not redo machines that were rolled back"}\n')
    end
  end
end

return {
  start_afresh = start_afresh, redo_undone = redo_undone, drop_from_kept = drop_from_kept,
  machine_and_step = machine_and_step, on_retried = on_retried, check_plain_rollbacks = check_plain_rollbacks,
  step_of = step_of, tasks_to_undo = tasks_to_undo, has_undone_work = has_undone_work, with_all_needs = with_all_needs,
}
