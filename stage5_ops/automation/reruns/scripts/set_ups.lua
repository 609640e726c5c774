-- Retries after a clean-up that names its set-up: a step with `when: always` and `undoes`.
-- Unlike a rollback, it also runs after a success, and the work in between stays done. So a retry redoes the set-up only
-- if it repeats such work, and not if it repeats only clean-ups, rollbacks or alarms.
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'
local UndoOrder = require 'stage5_ops.automation.jobs.flows.scripts.undo_order'

-- Returns the set of these tasks and of all that need one of them, directly or not.
local function with_later_tasks(ids, graph)
  local found, seen_lists, at = {}, {}, 1
  for _, id in ipairs(ids) do
    found[id] = true
  end
  while ids[at] do
    for _, list in ipairs(graph[ids[at]] or {}) do
      for _, later in ipairs(seen_lists[list] and {} or list) do
        ids[#ids + 1] = not found[later] and later or nil
        found[later] = true
      end
      seen_lists[list] = true
    end
    at = at + 1
  end
  return found
end

-- Returns the set of the tasks with `when: success` from the set-up of a clean-up to that clean-up.
local function work_before(clean_up, plan)
  local id, workflow = clean_up.ids[1], clean_up.workflow
  local from_set_up = with_later_tasks({ unpack(clean_up.set_up) }, plan.graph_of(workflow))
  local work = {}
  for _, earlier in ipairs(Rollbacks.with_all_needs({ id, unpack(UndoOrder.awaited_tasks(id, workflow)) })) do
    work[earlier] = from_set_up[earlier] and (hmget(space .. 'task:' .. earlier, 'when') or 'success') == 'success'
  end
  return work
end

-- Called when the plan of a retry (retry.lua) reaches a task of such a clean-up. `plan.tear_downs` lists the steps that
-- have begun, each with the `ids` of its begun tasks.
local function note_clean_up(id, workflow, plan)
  if not Rollbacks.has_undone_work(space .. 'task:' .. id) then
    return
  end
  plan.tear_downs = plan.tear_downs or {}
  local step = workflow .. '.' .. Rollbacks.step_of(id, workflow)
  if not plan.tear_downs[step] then
    local set_up = Rollbacks.tasks_of(Rollbacks.undone_steps(space .. 'task:' .. id), workflow)
    plan.tear_downs[step] = { workflow = workflow, ids = {}, set_up = set_up }
    table.insert(plan.tear_downs, plan.tear_downs[step])
  end
  table.insert(plan.tear_downs[step].ids, id)
end

local function repeats_work_before(clean_up, plan)
  if plan.afresh and plan.afresh[clean_up.set_up[1]] then
    return true
  end
  clean_up.work = clean_up.work or work_before(clean_up, plan)
  for n = 1, #plan.ids + #plan.followers do
    if clean_up.work[plan.ids[n] or plan.followers[n - #plan.ids].id] then
      return true
    end
  end
end

-- Adds the set-ups that the tasks of a plan need, and the steps after them. It begins with the outermost clean-up, which
-- the plan has reached last. That one adds the inner set-ups too, so the steps between those need not be searched.
local function redo_needed(plan)
  for at = #plan.tear_downs, 1, -1 do
    local clean_up = plan.tear_downs[at]
    if clean_up.ids[1] and repeats_work_before(clean_up, plan) then
      for _, id in ipairs(clean_up.ids) do
        Rollbacks.redo_undone(id, clean_up.workflow, plan)
      end
      clean_up.ids = {}
    end
  end
end

return { note_clean_up = note_clean_up, redo_needed = redo_needed }
