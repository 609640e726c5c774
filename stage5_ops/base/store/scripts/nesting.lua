-- The outermost run of a task, which is the workflow around all its child runs.
local Workflows = require 'lib.workflows'

-- Returns the hash that counts the tasks of the family with this path. That is its head, unless a descendant was retried
-- after the head had left Redis.
local function family_key(path)
  local first, kind, id, since = string.match(path, '^((%l+):([^@]+)@(%d+),)')
  local head = space .. kind .. ':' .. id
  return hmget(head, 'ancestry') == first and head or space .. 'family:' .. id .. '.' .. since
end

-- Returns where a task is, or false if it is in no workflow: `run` is the id of its outermost run and `key` its hash,
-- `parent` the id of the step that has started its own workflow, and `depth` the number of such steps around it.
-- `counter` is the hash with its `taskCount`.
local nestings = {}
local function nesting_of(id)
  local workflow = string.find(id, '.', 1, true) and hmget(space .. 'task:' .. id, 'workflow')
  if workflow and nestings[workflow] == nil then
    local key = space .. 'workflow:' .. workflow
    local exists, parent, path = hmget(key, 'workflowId', 'parent', 'ancestry')
    nestings[workflow] = false -- This ends the recursion if damaged data has a circle.
    local outer = parent and nesting_of(parent)
    nestings[workflow] = outer
      and { run = outer.run, key = outer.key, counter = outer.counter, parent = parent, depth = outer.depth + 1 }
      or exists and { run = workflow, key = key, counter = path and family_key(path) or key, depth = 0 }
  end
  return workflow and nestings[workflow]
end

-- Returns the workflows around a task from the inside, each with its `id`, its `key`, and the `step` that leads to the task.
local function runs_around(step)
  local runs = {}
  while step and nesting_of(step) do
    local id = hmget(space .. 'task:' .. step, 'workflow')
    runs[#runs + 1], step = { id = id, key = space .. 'workflow:' .. id, step = step }, nesting_of(step).parent
  end
  return runs
end

-- Returns how many tasks an outermost run has, with the items that its steps are about to create.
local function task_count(nesting)
  local counted = tonumber(hmget(nesting.counter, 'taskCount') or '')
  if not (counted or nesting.steps) then
    nesting.steps = select(2, string.gsub(Workflows.step_names(nesting.key), '%S+', ''))
  end
  return counted or nesting.steps
end

return { family_key = family_key, nesting_of = nesting_of, runs_around = runs_around, task_count = task_count }
