-- workflow: creates a workflow with all its tasks, or nothing.
-- Returns {answer, id}, and the reason if a hook answers FULL
--         OK; SAME: it exists with this body; CONFLICT: a workflow or task with the returned id exists with another
--         body; FULL: too many tasks wait; OVER_BUDGET: the run around it would have too many tasks;
--         STALE_STATE: it was built from a definition that has changed since
local Audit = require 'lib.audit'
local Hooks = require 'hooks'
local NewWorkflow = require 'lib.new_workflow'
local Status = require 'lib.status'

-- lib/new_task.lua names the first keys, and explains `bounds`.
local bounds = { waiting = tonumber(ARGV[3]), budget = tonumber(ARGV[4]) }
local audit_entries = ARGV[5]
local workflow = NewWorkflow.parse(6, { index = KEYS[13], task_prefix = KEYS[14], workflow_prefix = KEYS[15] })

local refusal, room = Hooks.reserve.inner_workflow(workflow, bounds)
local answer = refusal
  or NewWorkflow.create(workflow, bounds, room or bounds.waiting - redis.call('ZCARD', Status.index.PENDING))
Audit.record(audit_entries, { workflow }, { answer })
return answer
