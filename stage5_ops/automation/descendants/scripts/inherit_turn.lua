-- inherit_turn: moves ready tasks to just before the earliest turn that one of their waiting parents had in the queue.
-- Returns OK
local Lanes = require 'stage5_ops.base.store.scripts.lanes'
local Parking = require 'lib.parking'
local Time = require 'lib.time'

-- `parents` are hashes. A step among `ids` stands for its newest items, so the script builds the keys.
local pending, parents, ids = KEYS[8], { unpack(KEYS, 9) }, { unpack(ARGV, 3) }

local turn, items_left = Time.now, 10000
for _, parent in ipairs(parents) do
  local created_at, priority = hmget(parent, 'createdAt', 'priority')
  turn = math.min(turn, (created_at and Time.instant(created_at) or turn) - ((tonumber(priority) or 4) - 4) * 60000)
end

local function move_in(queue, id)
  local score = tonumber(redis.call('ZSCORE', queue, id))
  if score then
    local earlier = math.floor(score / Lanes.LANE) * Lanes.LANE + turn - 1
    redis.call('ZADD', queue, string.format('%.0f', math.min(score, earlier)), id)
  end
end

local function move(id)
  local limit, line = hmget(space .. 'task:' .. id, 'limitedBy', 'parkedIn')
  move_in(limit and space .. 'limit:' .. limit .. ':waiting' or pending, id)
  if line then
    move_in(Parking.key_of(line), id)
  end
end

for _, id in ipairs(ids) do
  move(id)
  local made = tonumber(hmget(space .. 'task:' .. id, 'itemsMade') or 0)
  for item = math.max(0, made - items_left), made - 1 do
    move(id .. '.' .. item)
    items_left = items_left - 1
  end
end
return 'OK'
