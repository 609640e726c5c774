-- move_item: stores the progress of an item of a repair, if it still has the state that the caller saw.
-- Returns 1 if so, else 0
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'

local ticket, seen, progress = unpack(ARGV, 3, 5)

local item = Repairs.read_item(ticket)
if item.progress.state ~= seen then
  return 0
end
Repairs.set_progress(item, progress)
return 1
