-- unschedule: deletes schedules with their histories. The tasks that they created stay.
-- Returns per schedule OK; NOT_FOUND; CONFLICT: it has another revision; FENCED: a hook keeps it
local Hooks = require 'hooks'

-- A request is a schedule, and its revision as the caller has seen it ('' for any).
local schedules, count = KEYS[8], (#ARGV - 2) / 2
local function request(n)
  return { key = KEYS[7 + 2 * n], history = KEYS[8 + 2 * n], id = ARGV[1 + 2 * n] }, ARGV[2 + 2 * n]
end

local answers = {}
for n = 1, count do
  local schedule, seen = request(n)
  local exists = redis.call('EXISTS', schedule.key) == 1
  if exists and seen ~= '' and redis.call('HGET', schedule.key, 'revision') ~= seen then
    answers[n] = 'CONFLICT'
  elseif not Hooks.try_release.schedule(schedule) then
    answers[n] = 'FENCED'
  else
    answers[n] = exists and 'OK' or 'NOT_FOUND'
    redis.call('UNLINK', schedule.key, schedule.history)
    redis.call('ZREM', schedules, schedule.id)
  end
end
return answers
