-- take_items: counts the next items of a new repair. Its field `taken` says how many it has counted.
-- Returns how many remain
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'

local repair = KEYS[8]
local id, batch_size = ARGV[3], tonumber(ARGV[4])

local count, taken = hmget(repair, 'count', 'taken')
if not count then
  return 0
end
local first = tonumber(taken or 0)
local after_last = math.min(first + batch_size, tonumber(count))
for position = first, after_last - 1 do
  local item = Repairs.read_item(id .. ' ' .. position)
  redis.call('HINCRBY', repair, 'count:' .. item.progress.state, 1)
end
redis.call('HSET', repair, 'taken', after_last)
return count - after_last
