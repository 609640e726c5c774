-- allow_again: lets the caller's next start of some work pass the gate.
-- Returns OK; NOT_FOUND: there is no such job whose days count
local Gate = require 'stage5_ops.automation.open_work.scripts.gate'
local Records = require 'stage5_ops.automation.open_work.scripts.records'

local job, work, seconds = unpack(ARGV, 3, 5)

if Records.mode_of(job) == 'last' then
  return 'NOT_FOUND'
end
Gate.allow_again(job, work, seconds)
return 'OK'
