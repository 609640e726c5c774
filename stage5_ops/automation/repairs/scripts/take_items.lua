-- take_items: takes the next items of a new repair. Their work becomes owed, and its followers wait for it.
-- The repair's field `taken` says how many items it has taken, and `count:<state>` counts them.
-- Returns how many remain
local Gate = require 'stage5_ops.automation.open_work.scripts.gate'
local Owing = require 'stage5_ops.automation.open_work.scripts.owing'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'

local repair = KEYS[8]
local id, batch_size = ARGV[3], tonumber(ARGV[4])

local function take(item)
  if item.piece and not Gate.is_outdated(item.piece) then
    Owing.owe({ piece = item.piece, reason = 'missed', isBackfill = true })
  end
  Records.set_planned(item.job_id, item.work_id, true)
end

local count, taken = hmget(repair, 'count', 'taken')
if not count then
  return 0
end
local first = tonumber(taken or 0)
local after_last = math.min(first + batch_size, tonumber(count))
for position = first, after_last - 1 do
  local item = Repairs.read_item(id .. ' ' .. position)
  redis.call('HINCRBY', repair, 'count:' .. item.progress.state, 1)
  if item.progress.state == 'waiting' then
    take(item)
  end
end
redis.call('HSET', repair, 'taken', after_last)
return count - after_last
