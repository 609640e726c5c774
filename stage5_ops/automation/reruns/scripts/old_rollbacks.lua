-- Reads what a rollback on machines undoes in a run that a release up to 0.25.0 has created, and that may come from the
-- archive. Its tasks can lack the field `undoes`. They get the steps that workflows/rollbacks.py gives to a new run.
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'

local function is_work(id)
  return (hmget(space .. 'task:' .. id, 'when') or 'success') == 'success'
end

local function add_step(steps, id, workflow)
  local step = Rollbacks.step_of(id, workflow)
  steps[#steps + 1] = not steps[step] and step or nil
  steps[step] = true
end

local function add_nearest_rollouts(steps, needs, workflow, seen)
  seen[needs] = true
  for _, id in ipairs(decoded(needs)) do
    local its_needs = hmget(space .. 'task:' .. id, 'needs')
    if is_work(id) and Beginnings.is_rollout(id, workflow) then
      add_step(steps, id, workflow)
    elseif its_needs and not seen[its_needs] then
      add_nearest_rollouts(steps, its_needs, workflow, seen)
    end
  end
end

-- The machines of a rollback have the same field `needs`, so it is examined once.
local known = {}
local function steps_before(needs, workflow)
  if not known[needs] then
    local needed, rollouts = {}, {}
    for _, id in ipairs(decoded(needs)) do
      if is_work(id) then
        add_step(needed, id, workflow)
      end
    end
    -- A step that needs no work is the fallback of another rollback.
    add_nearest_rollouts(rollouts, needed[1] and needs or '[]', workflow, {})
    for _, id in ipairs(rollouts[1] and decoded(needs) or {}) do
      if is_work(id) and decoded(hmget(space .. 'task:' .. id, 'labels'))['dts.agent'] then
        add_step(rollouts, id, workflow)
      end
    end
    known[needs] = table.concat(rollouts[1] and rollouts or needed, ' ')
  end
  return known[needs]
end

-- Returns the field `undoes` for a task with `when: failure` that has none.
local function missing_undoes(task)
  local id, workflow, needs, reached = hmget(task, 'taskId', 'workflow', 'needs', 'reached')
  if reached then
    return Rollbacks.step_of(reached, workflow)
  end
  return workflow and needs and Beginnings.is_rollout(id, workflow) and steps_before(needs, workflow) or ''
end

return { missing_undoes = missing_undoes }
