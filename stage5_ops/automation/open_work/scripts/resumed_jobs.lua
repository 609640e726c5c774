-- resumed_jobs: finds the jobs that have notes of left-out work, and are no longer paused. Writes nothing.
-- Returns their ids
local Pauses = require 'stage5.pauses'

local resumed = {}
for _, job in ipairs(redis.call('SMEMBERS', space .. 'works:left-out')) do
  if not Pauses.is_paused(job) then
    resumed[#resumed + 1] = job
  end
end
return resumed
