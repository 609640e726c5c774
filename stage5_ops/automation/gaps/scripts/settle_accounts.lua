-- settle_accounts: stores the gaps of the schedules with these ids. Repeating it changes nothing.
-- Returns, for each paused one whose days count, {id, its timetable (JSON), the time up to which it has passed (s)}
local Gaps = require 'stage5_ops.automation.gaps.scripts.gaps'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'

local paused = {}
for _, id in ipairs({ unpack(ARGV, 3) }) do
  local account = Gaps.settle(id)
  if account then
    paused[#paused + 1] = { id, LeftOut.timetable_of(hmget(space .. 'schedule:' .. id, 'spec')), account.passed }
  end
end
return paused
