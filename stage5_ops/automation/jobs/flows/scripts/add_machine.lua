-- add_machine: adds the tasks for a machine to a workflow whose tasks have succeeded without it. The rules of a retry apply.
-- The tasks are named by their ids, so the script builds their keys.
-- Returns OK; STALE_STATE: the workflow has changed, or is not whole in Redis; CONFLICT: another task has one of the ids;
--         {FULL, the reason}: the project is at its quota
local Approvals = require 'stage5_ops.automation.approvals.scripts.approvals'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Gates = require 'stage5_ops.automation.approvals.scripts.gates'
local Handlers = require 'stage5_ops.automation.jobs.flows.scripts.handlers'
local History = require 'lib.history'
local ManualWaits = require 'stage5_ops.automation.jobs.flows.scripts.manual_waits'
local NewTask = require 'lib.new_task'
local People = require 'stage5_ops.base.store.scripts.people'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local Shared = require 'shared'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'
local WorkRuns = require 'stage5_ops.automation.open_work.scripts.work_runs'
local Workflows = require 'lib.workflows'

-- lib/new_task.lua names the first keys. The caller has read the workflow's createdAt and tasks. `admin` is '1' if an admin
-- asks, and `changes` are the workflow's changed fields as JSON. Each task comes after those that it needs.
local run, workflow, seen_created_at, seen_names, admin, changes = KEYS[13], unpack(ARGV, 3, 7)
local tasks, at = {}, 8
while ARGV[at] do
  local key = space .. 'task:' .. ARGV[at]
  local new = { id = ARGV[at], key = key, history = key .. ':history', copy_of = ARGV[at + 1] }
  tasks[#tasks + 1], at = new, NewTask.parse_fields(new, at + 2)
end

local created_at, names, stub = hmget(run, 'createdAt', 'tasks', 'stub')
local status, _, lacks_machines = Ends.read_end(workflow)
if stub or created_at ~= seen_created_at or names ~= seen_names or status ~= 'SUCCESS' and not lacks_machines then
  return 'STALE_STATE'
end
for name in string.gmatch(Workflows.step_names(run), '%S+') do
  local step_created_at, step_stub = hmget(space .. 'task:' .. workflow .. '.' .. name, 'createdAt', 'stub')
  if step_created_at ~= created_at or step_stub then
    return 'STALE_STATE'
  end
end
for _, new in ipairs(tasks) do
  if redis.call('EXISTS', new.key) == 1 then
    return 'CONFLICT'
  end
end
local over_quota = tasks[1] and Quotas.over_max_waiting(Quotas.project_of_task(tasks[1].copy_of), 1)
if over_quota then
  return { 'FULL', over_quota }
end

for name, value in pairs(cjson.decode(changes)) do
  redis.call('HSET', run, name, value)
end
Warnings.withdraw_left_out(run)
redis.call('HDEL', run, 'cancelled')
if status == 'SUCCESS' then
  -- The followers that are left wait for a failure, and would act on all machines.
  redis.call('HDEL', run, 'followers')
end
for _, new in ipairs(tasks) do
  local id, task = new.id, new.key
  local digest, approval, job = hmget(space .. 'task:' .. new.copy_of, 'digest', 'approval', 'job')
  new.digest = digest
  ManualWaits.on_retry(new.copy_of)
  NewTask.create(new)
  Shared.backdate(task, id, job, created_at)
  redis.call('HSET', task, 'linked', 1, 'followed', 1)
  if job and People.identity(by) then
    -- Only the caller asks for this machine, so the person who started the run may approve it.
    redis.call('HSET', task, 'jobStartedBy', by)
  end
  Gates.again[id] = true
  Handlers.on_added_machine(task)
  WorkRuns.on_added_machine({ id = id, key = task, job = job, workflow = workflow })
  local rule = Approvals.on_retry(task, workflow, approval, job, admin)
  -- The history checker treats this entry like a retry.
  redis.call('DEL', new.history)
  redis.call('RPUSH', new.history, History.entry('submit', '', 'PENDING', '0', ',"addedLater":true'))
  if rule and redis.call('ZREM', NewTask.keys.pending, id) == 1 then
    Approvals.wait_for_approval(id, task)
  end
end
return 'OK'
