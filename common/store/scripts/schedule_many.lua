-- schedule_many: like schedule, for several schedules in order. It stops at the first that is not stored.
-- Returns the answer of schedule.lua for each, up to the first that is neither OK nor SAME
local Schedules = require 'lib.schedules'

local count = (#ARGV - 2) / 13
local function request(n)
  return Schedules.parse(8 + 4 * (n - 1), 3 + 13 * (n - 1))
end

local answers = {}
for n = 1, count do
  local answer = unpack(Schedules.write(request(n)))
  answers[n] = answer
  if answer ~= 'OK' and answer ~= 'SAME' then
    break
  end
end
return answers
