-- Rates by key. Each key has one time, that of its last start, and a task may start one interval of its own rate later.
-- The start gate enforces that. Assignments follow the same rule, so that the gate rarely has to refuse one.
local Clock = require 'lib.clock'
local Time = require 'lib.time'

local last_starts = space .. 'rates:last'
local PERIODS = { s = 1000, m = 60000, h = 3600000, d = 86400000 }

-- A start that is up to TOLERANCE ms late counts as punctual, or each way to an agent would lower the rate. In exchange,
-- each period is at least that much longer. A start that is over IDLE ms late is the first of a new series.
local TOLERANCE, IDLE = 40, 1000

-- An assigned task is expected at the gate for two intervals, within these bounds (ms). Its agent may be frozen.
local EXPECTED_AT_LEAST, EXPECTED_AT_MOST = 500, 5000

local function expected_under(key)
  return space .. 'rates:assigned:' .. key
end

local function last_rate_of(key)
  return space .. 'rates:used:' .. key
end

-- Returns the ms between two starts at a rate like 10/m. A damaged rate counts as 1/s.
local function interval_of(rate)
  local starts, unit = string.match(tostring(rate), '^([1-9]%d*)/([smhd])$')
  local exact = PERIODS[unit or 's'] / (starts or 1)
  -- The margin does not depend on the unit, or 60/m would be faster than 1/s, and always go first.
  return exact + (TOLERANCE + 1) * math.min(exact / PERIODS.s, 1)
end

-- Corrects the times that are in the future because the clock went back. Earlier and later starts then mix in histories,
-- so `ratesReset` has the time up to which the history checker can't compare them.
local function reset_starts()
  local latest = tonumber(redis.call('ZRANGE', last_starts, -1, -1, 'WITHSCORES')[2] or 0)
  if latest > Time.now then
    local known = tonumber(hmget(Clock.clock_key, 'ratesReset') or '') or 0
    redis.call('HSET', Clock.clock_key, 'ratesReset', math.max(known, math.ceil(latest) + TOLERANCE))
    Clock.make_due(last_starts, Time.now)
  end
end

local function last_start(key)
  local last = tonumber(redis.call('ZSCORE', last_starts, key) or 0)
  if last > Time.now then
    reset_starts()
    return Time.now
  end
  return last
end

-- Returns the rate of the key's last start, if that is faster than this rate and still delays it.
local function faster_rate(key, rate)
  local other = redis.call('GET', last_rate_of(key))
  local interval = interval_of(rate)
  return other and interval_of(other) < interval and last_start(key) + interval > Time.now and other
end

-- Returns the time that counts for a start that was allowed from `due` on, and happens now.
local function counted_at(due)
  if Time.now - due > IDLE then
    return Time.now
  end
  return math.max(due, Time.now - TOLERANCE)
end

-- Returns from when on a further task with this rate may be assigned, and whether others are expected at the gate.
-- They count as if they started now, so they can all pass the gate even if they arrive together.
local function next_assignment(key, rate)
  local interval = interval_of(rate)
  local due = last_start(key) + interval
  local expected = redis.call('ZCOUNT', expected_under(key), Time.now, Time.now + EXPECTED_AT_MOST)
  if expected == 0 then
    return due, false
  end
  return counted_at(due) + expected * interval, true
end

-- Returns how many tasks with this rate may be assigned now. `due` is from `next_assignment`, and has passed.
local function room_since(due, rate)
  return 1 + math.floor((Time.now - counted_at(due)) / interval_of(rate))
end

-- Notes that a task is on its way to the gate.
local function expect(task)
  for key, rate in pairs(decoded(task.rates)) do
    local ms = math.min(math.max(2 * interval_of(rate), EXPECTED_AT_LEAST), EXPECTED_AT_MOST)
    redis.call('ZADD', expected_under(key), Time.now + math.floor(ms), task.id)
  end
end

local function stop_expecting(task)
  for key in pairs(decoded(task.rates)) do
    redis.call('ZREM', expected_under(key), task.id)
  end
end

-- Counts a start under all keys of a task, or under none. Returns whether the task may start.
local function count_start(task)
  local rates = decoded(task.rates)
  local times = {}
  for key, rate in pairs(rates) do
    local due = last_start(key) + interval_of(rate)
    if due > Time.now then
      return false
    end
    times[key] = counted_at(due)
  end
  for key, time in pairs(times) do
    redis.call('ZADD', last_starts, string.format('%.17g', time), key)
    redis.call('SET', last_rate_of(key), tostring(rates[key]), 'PX', PERIODS.d)
  end
  stop_expecting(task)
  return true
end

-- Deletes the times that no rate can depend on any more.
local function forget_old_starts()
  redis.call('ZREMRANGEBYSCORE', last_starts, '-inf', Time.now - interval_of('1/d'))
end

return {
  reset_starts = reset_starts, next_assignment = next_assignment, room_since = room_since, expect = expect,
  stop_expecting = stop_expecting, count_start = count_start, forget_old_starts = forget_old_starts,
  interval_of = interval_of, faster_rate = faster_rate,
}
