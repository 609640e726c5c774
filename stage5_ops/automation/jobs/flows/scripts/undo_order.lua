-- Holds back rollbacks and clean-ups until their turn. dts_client/undo_order.py derives the order when a run is created.
-- The workflow's field `undoOrder` has a line for each node that waits: its name, and the nodes that it waits for.
-- A node is a step, or a junction like "#3", which stands for the nodes in its own line.
-- The field `undoOrder:<node>` keeps what is known about a node, until a retry raises `undoOrderRound`.
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'
local Status = require 'lib.status'
local Time = require 'lib.time'

local WORK = '#work'
local FEW = 10

local function words(text)
  local found = {}
  for word in string.gmatch(text or '', '%S+') do
    found[#found + 1] = word
  end
  return found
end

local function is_junction(node)
  return string.sub(node, 1, 1) == '#'
end

local runs = {}
local function read_run(workflow)
  if not runs[workflow] then
    local key = space .. 'workflow:' .. workflow
    local order, round, added = hmget(key, 'undoOrder', 'undoOrderRound', 'addedMachines')
    runs[workflow] = { id = workflow, key = key, order = order, round = round or '0', added = decoded(added) }
  end
  return runs[workflow]
end

-- Returns the nodes in the line of a node.
local function waits_of(run, node)
  local _, last = string.find(run.order or '', '\n' .. node .. ' ', 1, true)
  return words(last and string.match(run.order, '[^\n]*', last))
end

-- A machine that was added after the run had succeeded is not part of the order. Its failure must not undo the others,
-- and its own tasks have their order in `needs`.
local function was_added_later(run, id)
  local machine = run.added[1] and Rollbacks.machine_and_step(id, run.id)
  for _, added in ipairs(run.added) do
    if added == machine then
      return true
    end
  end
end

-- Returns the ids of a step's tasks, the last one first.
local function tasks_of(run, step)
  local all, ids = Rollbacks.tasks_of(step, run.id), {}
  for at = #all, 1, -1 do
    ids[#ids + 1] = not was_added_later(run, all[at]) and all[at] or nil
  end
  return ids
end

-- A state describes some tasks. Until all have ended, it has one that `goes_on`. Afterwards it may have one that has
-- `failed`, and a rollback that has not done its work: `stop` is its id, and `how` is 'failure' or 'cancel'.
local function state_of_task(id)
  local key = space .. 'task:' .. id
  local status, cause, when = hmget(key, 'status', 'cause', 'when')
  if status and not Status.final[status] then
    return { goes_on = id }
  end
  local how = string.match(cause or ({ FAILED = 'failure', CANCELLED = 'cancel' })[status] or 'ok', '^%l+')
  local stops = how ~= 'ok' and when == 'failure' and Rollbacks.undone_steps(key)
  local origin = string.match(cause or '', ' (%S+)$') or id
  return { failed = how == 'failure' and origin or nil, stop = stops and origin or nil, how = stops and how or nil }
end

-- Of many parts, it begins with a random one. So the waiting tasks are woken only a few times, whichever ends first.
local function combined(parts, state_of_part)
  local _, random = unpack(Time.clock)
  local first, found = #parts > FEW and random or 0, {}
  for at = 0, #parts - 1 do
    local state = state_of_part(parts[(first + at) % #parts + 1])
    if state.goes_on then
      return { goes_on = state.goes_on }
    end
    found.failed = found.failed or state.failed
    if not found.stop then
      found.stop, found.how = state.stop, state.how
    end
  end
  return found
end

local function state_of_node(run, node)
  if not is_junction(node) and redis.call('EXISTS', space .. 'task:' .. run.id .. '.' .. node) == 1 then
    return state_of_task(run.id .. '.' .. node)
  end
  local state = decoded(hmget(run.key, 'undoOrder:' .. node))
  if state.round == run.round and (not state.goes_on or state_of_task(state.goes_on).goes_on) then
    return state
  elseif is_junction(node) then
    state = combined(waits_of(run, node), function(part) return state_of_node(run, part) end)
  else
    state = combined(tasks_of(run, node), state_of_task)
  end
  state.round = run.round
  redis.call('HSET', run.key, 'undoOrder:' .. node, cjson.encode(state))
  return state
end

-- The machines of a rollback have the same field `needs`, so it is examined once.
local of_needs = {}
local function state_of_needs(needs)
  of_needs[needs] = of_needs[needs] or combined(decoded(needs), state_of_task)
  return of_needs[needs]
end

local function examine(task, of_its_needs)
  local run = read_run(task.workflow)
  local causes = setmetatable({}, { __index = of_its_needs })
  local stopped = task.when == 'failure' and state_of_needs(task.needs) or {}
  local step = Rollbacks.step_of(task.id, run.id)
  for _, node in ipairs(was_added_later(run, task.id) and {} or waits_of(run, step)) do
    local state = state_of_node(run, node)
    if state.goes_on then
      return state.goes_on
    elseif node == WORK then
      causes.failure = causes.failure or state.failed
    elseif not stopped.stop then
      stopped = state
    end
  end
  causes.stopped = stopped.stop and { [stopped.how] = stopped.stop }
  return nil, causes
end

-- Called with a task that has `undoes`, and whose needs have ended with these `causes` (lib/judging.lua). Returns a task
-- that it must still wait for. Otherwise returns nil and new causes, whose `failure` can be anywhere in the run's work,
-- and whose `stopped` has the causes to skip a rollback because of an earlier one.
local function await_turn(task, causes)
  local goes_on, all_causes = examine(task, causes)
  if goes_on ~= task.waitsFor then
    -- Judging removes a task only from the sets of its needs.
    redis.call('SREM', space .. 'task:' .. task.waitsFor .. ':needed', task.id)
    task.waitsFor = ''
  end
  return goes_on, all_causes
end

-- Called when a task of a workflow is retried.
local function forget_states(workflow)
  local run = read_run(workflow)
  if run.order then
    redis.call('HINCRBY', run.key, 'undoOrderRound', 1)
  end
end

-- Returns the tasks of the steps that `neighbours` leads to from a task's step, directly or through junctions.
-- It leaves out the nodes in the set `seen`, and adds the others to it.
local function tasks_around(run, id, neighbours, seen)
  local ids, nodes, at = {}, { run.order and not was_added_later(run, id) and Rollbacks.step_of(id, run.id) }, 1
  while nodes[at] do
    for _, node in ipairs(neighbours(run, nodes[at])) do
      if not seen[node] and is_junction(node) then
        nodes[#nodes + 1] = node
      elseif not seen[node] then
        for _, task in ipairs(tasks_of(run, node)) do
          ids[#ids + 1] = task
        end
      end
      seen[node] = true
    end
    at = at + 1
  end
  return ids
end

local function waiting_nodes(run, node)
  if not run.awaited_by then
    run.awaited_by = {}
    for waiting, line in string.gmatch(run.order, '\n(%S+)([^\n]*)') do
      for awaited in string.gmatch(line, '%S+') do
        run.awaited_by[awaited] = run.awaited_by[awaited] or {}
        table.insert(run.awaited_by[awaited], waiting)
      end
    end
  end
  return run.awaited_by[node] or {}
end

-- Returns the rollbacks and clean-ups that wait for a task, except those that this plan of a retry has got before.
local function waiting_tasks(id, workflow, plan)
  plan.seen_nodes = plan.seen_nodes or {}
  plan.seen_nodes[workflow] = plan.seen_nodes[workflow] or {}
  return tasks_around(read_run(workflow), id, waiting_nodes, plan.seen_nodes[workflow])
end

-- Returns the tasks that a rollback or clean-up waits for, beside its needs.
local function awaited_tasks(id, workflow)
  return tasks_around(read_run(workflow), id, waits_of, {})
end

return {
  await_turn = await_turn, forget_states = forget_states, waiting_tasks = waiting_tasks, awaited_tasks = awaited_tasks,
}
