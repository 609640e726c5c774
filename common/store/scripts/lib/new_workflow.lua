-- Included after create_task.lua in scripts that create workflows: workflow, fire.
-- Defines create_workflow
local Borders = require 'stage5.borders'
local Descendants = require 'stage5.descendants'
local NewTask = require 'lib.new_task'
local ProjectIndexes = require 'stage5.project_indexes'
local Quotas = require 'stage5.quotas'
local Runs = require 'stage5.runs'
local Time = require 'lib.time'

-- Creates a workflow with its tasks. Its arguments begin at ARGV[at]:
--         id, digest, spec (JSON), which agents got a task of their own (JSON or ''), names of its tasks separated by
--         blanks, number of tasks, number of its fields for stage 5, field, value, ...
--         then per task, after those that it needs: id, digest, number of fields, field, value, ...
-- Returns {answer, id}, and the reason if a quota of stage 5 answers FULL. For a child run, the caller checks the quota.
--         OK; SAME: it exists, with the same spec; CONFLICT: a workflow or task with this id exists; FULL: there is no
--         room for all its tasks; STALE_STATE: from `stage5.refuse_workflow`
local function create_workflow(all, tasks, workflows, room, at, is_child_run)
  local id, digest, spec, each, names, count = unpack(ARGV, at, at + 5)
  local workflow = workflows .. id
  local known = redis.call('HGET', workflow, 'digest')
  if known then
    local same = known == digest and not Borders.is_foreign(workflow, at + 7, at + 6 + ARGV[at + 6])
    return { same and 'SAME' or 'CONFLICT', id }
  elseif room < tonumber(count) then
    return { 'FULL', id }
  end
  for name in string.gmatch(names, '%S+') do
    if redis.call('EXISTS', tasks .. id .. '.' .. name) == 1 then
      return { 'CONFLICT', id .. '.' .. name }
    end
  end
  local first = at + 7
  at = first + tonumber(ARGV[at + 6])
  local refusal = Runs.refuse_workflow(id, first, at, tonumber(count))
  refusal = refusal or not is_child_run and Quotas.refuse_over_quota(id, first, at - 1, tonumber(count))
  -- Only workflow.lua gets the workflows that tasks submit, so ARGV[3] and ARGV[4] are its arguments.
  local parent, attempt = Borders.submitter_of(first, at - 1)
  refusal = refusal or parent and Descendants.admit_descendant('workflow', id, parent, attempt, count, ARGV[3], ARGV[4])
  if refusal then
    return refusal
  end
  redis.call('HSET', workflow, 'workflowId', id, 'digest', digest, 'spec', spec, 'each', each, 'tasks', names, 'createdAt', Time.stamp,
    'createdBy', by, unpack(ARGV, first, at - 1))
  redis.call('ZADD', all, Time.now, id)
  Runs.on_create_workflow(id, first, at)
  ProjectIndexes.index_by_project(workflow, id, all, Time.now_text)
  for _ = 1, tonumber(count) do
    local task, fields_from = tasks .. ARGV[at], at + 3
    local fields_to = fields_from + tonumber(ARGV[at + 2]) - 1
    NewTask.create(task, task .. ':history', ARGV[at], ARGV[at + 1], '', fields_from, fields_to)
    if parent then
      Descendants.open_descendant(ARGV[at], parent)
    end
    at = fields_to + 1
  end
  return { 'OK', id }
end

return { create_workflow = create_workflow }
