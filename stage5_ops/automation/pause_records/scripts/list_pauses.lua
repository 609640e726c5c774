-- list_pauses: finds the pauses that have not ended. Writes nothing.
-- Returns per pause {its record, 1 if it is in force, its members}
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'

-- The id of a job or schedule; with '', all pauses.
local job = ARGV[3]

local found = {}
for _, record in ipairs(redis.call('HVALS', space .. 'pauses:all')) do
  local period = decoded(record).period
  if period and not Pauses.has_ended(period) then
    local jobs = space .. 'pause:' .. period.id
    if job == '' or redis.call('SISMEMBER', jobs, job) == 1
      or redis.call('SISMEMBER', jobs, Pauses.schedule_member(job)) == 1 then
      found[#found + 1] = { record, Pauses.in_force({ period }) and 1 or 0, redis.call('SMEMBERS', jobs) }
    end
  end
end
return found
