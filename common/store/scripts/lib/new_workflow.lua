-- Creates workflows. A new workflow is a table like a new task (new_task.lua), with the list of its `tasks`.
local Hooks = require 'hooks'
local NewTask = require 'lib.new_task'
local Time = require 'lib.time'

-- Returns the workflow whose arguments begin at `at`. `spec` is JSON, `each` says which agents got a task of their own
-- (JSON or ''), and `names` are those of its tasks, separated by blanks. Each task comes after those that it needs.
local function parse(at, keys, fired_for)
  local id, digest, spec, each, names, count = unpack(ARGV, at, at + 5)
  local workflow = { id = id, key = keys.workflow_prefix .. id, index = keys.index, digest = digest, spec = spec,
    each = each, names = names, fired_for = fired_for, tasks = {} }
  at = NewTask.parse_fields(workflow, at + 6)
  for n = 1, tonumber(count) do
    local key = keys.task_prefix .. ARGV[at]
    local task = { id = ARGV[at], digest = ARGV[at + 1], key = key, history = key .. ':history', fired_for = fired_for }
    workflow.tasks[n], at = task, NewTask.parse_fields(task, at + 2)
  end
  return workflow
end

-- Creates a workflow with its tasks, if there is `room` for all of them. Returns an answer of workflow.lua.
local function create(workflow, bounds, room)
  local id, known = workflow.id, redis.call('HGET', workflow.key, 'digest')
  if known then
    return { known == workflow.digest and Hooks.may_see.work(workflow, workflow.key) and 'SAME' or 'CONFLICT', id }
  elseif room < #workflow.tasks then
    return { 'FULL', id }
  end
  for name in string.gmatch(workflow.names, '%S+') do
    if redis.call('EXISTS', space .. 'task:' .. id .. '.' .. name) == 1 then
      return { 'CONFLICT', id .. '.' .. name }
    end
  end
  local refusal = Hooks.refuse.new_workflow(workflow) or Hooks.reserve.capacity(bounds, workflow, #workflow.tasks)
  if refusal then
    return refusal
  end
  redis.call('HSET', workflow.key, 'workflowId', id, 'digest', workflow.digest, 'spec', workflow.spec, 'each', workflow.each,
    'tasks', workflow.names, 'createdAt', Time.stamp, 'createdBy', by, unpack(workflow.flat))
  redis.call('ZADD', workflow.index, Time.now, id)
  Hooks.created.workflow(workflow)
  for _, task in ipairs(workflow.tasks) do
    NewTask.create(task)
    Hooks.created.step(task, workflow)
  end
  return { 'OK', id }
end

return { parse = parse, create = create }
