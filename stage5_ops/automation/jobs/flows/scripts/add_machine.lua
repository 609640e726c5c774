-- add_machine: adds the tasks for a machine to a workflow that has succeeded without it. The rules of a retry apply.
-- KEYS    8-12 as in create_task.lua  13 the workflow's hash
--         The tasks are named by their ids, so the script builds their keys.
-- ARGV    3 the workflow's id  4-5 its createdAt and tasks, as the caller read them  6 '1' if an admin asks
--         7 its changed fields, as a JSON object
--         then per task, after those that it needs: id, the id of the task that it copies,
--         the approval of the steps before it as JSON or '', number of fields, field, value, ...
-- Returns OK; STALE_STATE: the workflow has changed, or is not whole in Redis; CONFLICT: another task has one of the ids;
--         {FULL, the reason}: the project is at its quota
local ApprovalRules = require 'stage5.approval_rules'
local Approvals = require 'stage5.approvals'
local Ends = require 'stage5.ends'
local History = require 'lib.history'
local NewTask = require 'lib.new_task'
local People = require 'stage5.people'
local Quotas = require 'stage5.quotas'
local Shared = require 'shared'
local Warnings = require 'stage5.warnings'
local Workflows = require 'lib.workflows'

local run, workflow = KEYS[13], ARGV[3]
local created_at, names, stub = fields(run, 'createdAt', 'tasks', 'stub')
if stub or created_at ~= ARGV[4] or names ~= ARGV[5] or Ends.workflow_end(workflow) ~= 'SUCCESS' then
  return 'STALE_STATE'
end
for name in string.gmatch(Workflows.step_names(run), '%S+') do
  local found = { fields(space .. 'task:' .. workflow .. '.' .. name, 'createdAt', 'stub') }
  if found[1] ~= created_at or found[2] then
    return 'STALE_STATE'
  end
end
local starts, at = {}, 8
while ARGV[at] do
  if redis.call('EXISTS', space .. 'task:' .. ARGV[at]) == 1 then
    return 'CONFLICT'
  end
  starts[#starts + 1], at = at, at + 4 + tonumber(ARGV[at + 3])
end
local over_quota = Quotas.over_max_waiting(Quotas.project_of_task(ARGV[9]), 1)
if over_quota then
  return { 'FULL', over_quota }
end

for name, value in pairs(cjson.decode(ARGV[7])) do
  redis.call('HSET', run, name, value)
end
Warnings.withdraw_left_out(run)
-- The followers that are left wait for a failure, and would act on all machines.
redis.call('HDEL', run, 'followers', 'cancelled')
for _, start in ipairs(starts) do
  local id, task = ARGV[start], space .. 'task:' .. ARGV[start]
  local digest, approval, job = fields(space .. 'task:' .. ARGV[start + 1], 'digest', 'approval', 'job')
  NewTask.create(task, task .. ':history', id, digest, '', start + 4, start + 3 + tonumber(ARGV[start + 3]))
  Shared.backdate(task, id, job, created_at)
  redis.call('HSET', task, 'linked', 1, 'followed', 1)
  if job and People.identity(by) then
    -- Only the caller asks for this machine, so the person who started the run may approve it.
    redis.call('HSET', task, 'jobStartedBy', by)
  end
  local own, gate = decoded(approval), decoded(ARGV[start + 2])
  if ApprovalRules.strictness(gate) > ApprovalRules.strictness(own) then
    own.role = gate.role
    approval = cjson.encode(approval and own or gate)
  end
  local rule = Approvals.on_retry(task, workflow, approval, job, ARGV[6])
  -- The history checker treats this entry like a retry.
  redis.call('DEL', task .. ':history')
  redis.call('RPUSH', task .. ':history', History.entry('submit', '', 'PENDING', '0', ',"addedLater":true'))
  if rule and redis.call('ZREM', KEYS[9], id) == 1 then
    Approvals.wait_for_approval(id, task)
  end
end
return 'OK'
