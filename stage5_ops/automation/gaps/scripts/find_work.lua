-- find_work: finds the jobs with gaps, or with notes that can be opened, and the paused schedules that have passed
-- a time. Writes nothing.
-- Returns {now (ms), the ids of the jobs, some of them twice, the ids of the schedules}
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Time = require 'lib.time'

local jobs = redis.call('SUNION', space .. 'works:missed', space .. 'works:gaps')
for _, job in ipairs(redis.call('SMEMBERS', space .. 'works:left-out')) do
  if not Pauses.is_paused(job) then
    jobs[#jobs + 1] = job
  end
end
return { Time.now_text, jobs, redis.call('ZRANGEBYSCORE', space .. 'works:paused', '-inf', Time.now_text) }
