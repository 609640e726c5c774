-- write_output: writes a part of the output that an open step copies from an earlier run.
-- Returns OK; STALE_STATE: the step has changed
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'

local task, log = unpack(KEYS, 8, 9)
local created_at, round, offset, text = unpack(ARGV, 3, 6)

if hmget(task, 'createdAt') ~= created_at or not Steps.step_is(task, 'open', round) then
  return 'STALE_STATE'
end
redis.call('SETRANGE', log, offset, text)
return 'OK'
