-- stop_repair: skips the waiting ones among some items of a repair. From then on, none of its items starts.
-- Returns OK
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'

-- `first` and `last` are positions, and `skipped` is the progress of a skipped item.
local id, first, last, skipped = unpack(ARGV, 3, 6)

for position = tonumber(first), tonumber(last) do
  local item = Repairs.read_item(id .. ' ' .. position)
  if item.progress.state == 'waiting' then
    Repairs.set_progress(item, skipped)
    redis.call('HSETNX', item.key, 'stoppedBy', by)
  end
end
return 'OK'
