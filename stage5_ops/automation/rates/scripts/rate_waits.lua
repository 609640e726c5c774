-- rate_waits: estimates how long tasks wait for their rates. The lengths of the lines don't affect its cost.
-- Returns per task the fields of a RateWait (rate_waits.py); none if it waits for no rate
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Parking = require 'lib.parking'
local RateLines = require 'stage5_ops.automation.rates.scripts.rate_lines'
local Rates = require 'stage5_ops.automation.rates.scripts.rates'
local Time = require 'lib.time'

local checks = KEYS[8]
local count = #ARGV - 2
local function task_id(n) return ARGV[2 + n] end

-- It compares at most MOST_LINES lines. A leader would have checked a line that has been due for OVERDUE ms.
local MOST_LINES, OVERDUE = 500, 10000
local MOST_IN_QUEUE = 20

local rates_by_key = {}
local lines = redis.call('ZRANGE', checks, 0, MOST_LINES - 1)
for _, line in ipairs(lines) do
  local rate, key = RateLines.parts_of(line)
  if key then
    rates_by_key[key] = rates_by_key[key] or {}
    table.insert(rates_by_key[key], rate)
  end
end

-- Returns the `ms` until the first task of a line may start, and how many `faster` tasks start before it.
local function read_front(key, rate)
  local interval = Rates.interval_of(rate)
  local front = { ms = math.max(0, Rates.next_assignment(key, rate) - Time.now), faster = 0 }
  front.faster_rate = Rates.faster_rate(key, rate)
  for _, other in ipairs(rates_by_key[key] or {}) do
    if Rates.interval_of(other) < interval then
      local size = redis.call('ZCARD', Parking.key_of(RateLines.line_of(key, other)))
      front.faster = front.faster + size
      front.faster_rate = other
      front.ms = front.ms + size * Rates.interval_of(other)
    end
  end
  return front
end

local fronts = {}
local function wait_under(key, rate, id, turn, behind)
  local line = RateLines.line_of(key, rate)
  fronts[line] = fronts[line] or read_front(key, rate)
  local parked = Parking.key_of(line)
  local ahead = behind + (redis.call('ZRANK', parked, id) or redis.call('ZCOUNT', parked, '-inf', '(' .. turn))
  local front = fronts[line]
  return { line = line, ms = front.ms + ahead * Rates.interval_of(rate), ahead = ahead, faster = front.faster }
end

-- Only the first items of a large step are in a rate's line. Returns the last of those, and how far this task is behind it.
local function last_in_line(id)
  local group = hmget(space .. 'task:' .. id, 'group')
  local held = group and Groups.group_keys(group)
  local rank = held and redis.call('ZRANK', held, id)
  if not rank then
    return id, 0
  end
  local first_held = redis.call('ZRANGE', held, 0, 0, 'WITHSCORES')[2]
  -- The newest items with a slot may still be in the queue.
  for back = 1, MOST_IN_QUEUE do
    local earlier = group .. '.' .. (first_held - back)
    if hmget(space .. 'task:' .. earlier, 'parkedIn') then
      return earlier, rank + back
    end
  end
  return id, 0
end

local function longest_wait(id, behind)
  local line, rates, limits = hmget(space .. 'task:' .. id, 'parkedIn', 'rates', 'limits')
  local check = line and redis.call('ZSCORE', checks, line)
  local turn = check and redis.call('ZSCORE', Parking.key_of(line), id)
  local waits = {}
  for key, rate in pairs(turn and decoded(rates) or {}) do
    waits[#waits + 1] = wait_under(key, rate, id, turn, behind)
  end
  table.sort(waits, function(a, b) return a.ms > b.ms end)
  local wait = waits[1]
  if not wait then
    return {}
  end
  local faster_rate = fronts[wait.line].faster_rate
  local may_be_longer = #waits > 1 or behind > 0 or limits or faster_rate or #lines == MOST_LINES
  local is_overdue = Time.now - tonumber(check) > OVERDUE
  local seconds = math.ceil(wait.ms / 1000)
  return { wait.line, seconds, wait.ahead, wait.faster, #waits, may_be_longer and 1 or 0, is_overdue and 1 or 0,
    faster_rate or '' }
end

local found = {}
for n = 1, count do
  found[n] = longest_wait(last_in_line(task_id(n)))
end
return found
