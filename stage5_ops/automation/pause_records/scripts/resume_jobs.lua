-- resume_jobs: ends one pause for these jobs, or calls it off if it has not begun.
-- Returns the jobs that were in it
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Time = require 'lib.time'

local id, jobs = ARGV[3], cjson.decode(ARGV[4])

local left = {}
for _, job in ipairs(jobs) do
  local periods = Pauses.periods_of(job)
  for i, period in ipairs(periods) do
    if period.id == id and not Pauses.has_ended(period) then
      period.ends = Time.now
      period.resumed = true
      if period.starts > Time.now then
        table.remove(periods, i)
      end
      Pauses.store_periods(job, periods)
      left[#left + 1] = job
      break
    end
  end
  Pauses.leave(job, id)
end
return left
