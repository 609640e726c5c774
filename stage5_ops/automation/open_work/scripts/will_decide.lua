-- will_decide: checks whether a cancel of an unfinished run would decide the state of its work. Writes nothing.
-- Returns 1 or 0
local Outcomes = require 'stage5_ops.automation.open_work.scripts.outcomes'
local Records = require 'stage5_ops.automation.open_work.scripts.records'

local record, name = Records.read(ARGV[3], ARGV[4]), ARGV[5]
return record and Outcomes.will_decide(name, record) and 1 or 0
