-- warn_of_repeats: records what a task or workflow repeats that was just retried.
-- Returns OK; NOT_FOUND
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Status = require 'lib.status'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

-- `lines` are added to its `warnings`, and `notes` become its field `repeats`.
local run, lines, notes = KEYS[8], ARGV[3], ARGV[4]

local created, is_stub, task_id, status = hmget(run, 'createdAt', 'stub', 'taskId', 'status')
if not created or is_stub then
  return 'NOT_FOUND'
end
if notes ~= '' then
  redis.call('HSET', run, 'repeats', notes)
end
for line in string.gmatch(lines, '[^\n]+\n') do
  -- A short task may have ended already.
  if Warnings.add_warnings(run, line) and task_id and Status.final[status] then
    Archive.queue_for_archive(task_id, run)
  end
end
return 'OK'
