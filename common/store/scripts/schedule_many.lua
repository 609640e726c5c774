-- schedule_many: like schedule, for several schedules in order. It stops at the first that is not stored.
-- KEYS    from 8 on, per schedule: the four keys of schedule.lua
-- ARGV    from 3 on, per schedule: the thirteen arguments of schedule.lua
-- Returns the answer of schedule.lua for each, up to the first that is neither OK nor SAME
local Schedules = require 'lib.schedules'

local answers = {}
for index = 0, (#ARGV - 2) / 13 - 1 do
  local answer = Schedules.write_schedule(8 + 4 * index, 3 + 13 * index)[1]
  answers[index + 1] = answer
  if answer ~= 'OK' and answer ~= 'SAME' then
    break
  end
end
return answers
