-- workflow: creates a workflow with all its tasks, or nothing.
-- KEYS  8-12 as in create_task.lua  13 workflows:all  14 the prefix of task hashes  15 the prefix of workflows
-- ARGV  3 how many tasks may wait  4 the budget of a run, then the workflow as in create_workflow.lua
-- Returns {answer, id}, and the reason if a quota of stage 5 answers FULL
--         OK; SAME: it exists with this body; CONFLICT: a workflow or task with the returned id exists with another
--         body; FULL: too many tasks wait; OVER_BUDGET: from `stage5.room_for_child`
local Budget = require 'stage5.budget'
local NewWorkflow = require 'lib.new_workflow'
local Status = require 'lib.status'

local bound = tonumber(ARGV[3])
local room, refusal = Budget.room_for_child(5, bound, tonumber(ARGV[4]))
if refusal then
  return refusal
end
return NewWorkflow.create_workflow(KEYS[13], KEYS[14], KEYS[15], room or bound - redis.call('ZCARD', Status.index.PENDING), 5, room ~= nil)
