-- unschedule: deletes schedules with their histories. The tasks that they created stay.
-- KEYS    8 schedules:next
--         then per schedule: hash, history
-- ARGV    per schedule, from 3 on: id, revision as the caller saw it ('' for any)
-- Returns per schedule OK; NOT_FOUND; CONFLICT: it has another revision; FENCED: stage 5 owns it
local JobSchedules = require 'stage5.job_schedules'

local answers = {}
for at = 3, #ARGV, 2 do
  local k, seen = at + 6, ARGV[at + 1]
  local exists = redis.call('EXISTS', KEYS[k]) == 1
  if exists and seen ~= '' and redis.call('HGET', KEYS[k], 'revision') ~= seen then
    answers[#answers + 1] = 'CONFLICT'
  elseif not JobSchedules.release_schedule(KEYS[k], ARGV[at]) then
    answers[#answers + 1] = 'FENCED'
  else
    answers[#answers + 1] = exists and 'OK' or 'NOT_FOUND'
    redis.call('UNLINK', KEYS[k], KEYS[k + 1])
    redis.call('ZREM', KEYS[8], ARGV[at])
  end
end
return answers
