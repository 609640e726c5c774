-- stopped_times: finds the scheduled times of a schedule whose runs a pause would leave out now. Writes nothing.
-- Returns those times, in seconds
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'

local job, schedule_id, times = ARGV[3], ARGV[4], cjson.decode(ARGV[5])

local periods = Pauses.periods_of_schedule(job, schedule_id)
local found = {}
for _, time in ipairs(times) do
  found[#found + 1] = Pauses.stopping(periods, time * 1000) and time or nil
end
return found
