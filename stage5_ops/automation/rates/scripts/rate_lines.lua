-- Tasks that wait for a rate (rates.lua) are parked in the line rates:<rate>:<key>. parking:rates has the lines by the
-- time of their next check. A task's score in such a line is its rank: its turn without a lane, less its head start. So an
-- urgent task goes first even if its run is large, and if the others have waited for days.
local Clock = require 'lib.clock'
local Hooks = require 'hooks'
local Lanes = require 'stage5_ops.base.store.scripts.lanes'
local Limits = require 'lib.limits'
local Parking = require 'lib.parking'
local Queue = require 'lib.queue'
local Rates = require 'stage5_ops.automation.rates.scripts.rates'
local Time = require 'lib.time'
local Used = require 'stage5_ops.base.store.scripts.used'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

local checks, pending = space .. 'parking:rates', space .. 'queue:pending'
local BACKLOG, BATCH = 20, 500

local function line_of(key, rate)
  return 'rates:' .. tostring(rate) .. ':' .. key
end

-- Returns the rate and the key of a line.
local function parts_of(line)
  return string.match(line, '^rates:([^:]*):(.*)')
end

local function without_lane(score)
  return string.format('%.17g', score % Lanes.LANE)
end

-- Each level of priority counts as so many ms of waiting, which is over 100 days. The queue's minute would be too little.
local PRIORITY_STEP = 1e10

local function head_start(task_key)
  local priority = tonumber(hmget(task_key, 'priority') or '') or 4
  return (priority - 4) * PRIORITY_STEP
end

-- Returns the rank of a task that has this score in the queue.
local function rank_of(task_key, score)
  return string.format('%.17g', score % Lanes.LANE - head_start(task_key))
end

-- Returns the line in which a task with these rates and this rank has to wait longest, and that line's time.
-- Returns nil if the task can go on.
local function blocking_line(rates, rank)
  local found, latest = nil, -1
  for key, rate in pairs(decoded(rates)) do
    local line = line_of(key, rate)
    local due = Rates.next_assignment(key, rate)
    local first_rank = redis.call('ZRANGE', Parking.key_of(line), 0, 0, 'WITHSCORES')[2]
    local would_overtake = first_rank and tonumber(first_rank) < tonumber(rank)
    if (due > Time.now or would_overtake) and due > latest then
      found = line
      latest = due
    end
  end
  return found, latest
end

-- A new line is checked at once, which finds out its time.
local function park(task, id, line, rank)
  redis.call('HDEL', task, 'waiting', 'waitingIds')
  Parking.park(task, id, line, rank, redis.call('ZSCORE', checks, line) or Time.now_text)
end

-- Parks the tasks behind this one that have to wait too. The leader offers only as many tasks as there are free slots,
-- so a backlog would hold up the queue for long. A script does this once. Tasks with other labels may have no agent, and
-- would block a rate's line.
local has_parked_followers = false
local function park_followers(task, line, from_score)
  local has_backlog = math.max(redis.call('ZCARD', Parking.key_of(line)), redis.call('ZCARD', checks)) >= BACKLOG
  if has_parked_followers or not has_backlog then
    return
  end
  has_parked_followers = true
  local source = task.parkedIn and Parking.key_of(task.parkedIn) or pending
  local labels = hmget(task.key, 'labels')
  local found = redis.call('ZRANGEBYSCORE', source, from_score, '+inf', 'WITHSCORES', 'LIMIT', 0, BATCH)
  for at = 1, #found, 2 do
    local id = found[at]
    local key = space .. 'task:' .. id
    local status, rates, its_labels = hmget(key, 'status', 'rates', 'labels')
    local is_alike = status == 'PENDING' and rates and its_labels == labels
    local rank = is_alike and rank_of(key, found[at + 1])
    local its_line = is_alike and (rates == task.rates and line or blocking_line(rates, rank))
    if its_line then
      redis.call('ZREM', pending, id)
      park(key, id, its_line, rank)
    end
  end
end

-- Wakes the first task with other rates between two ranks of a limit's queue. Returns whether there is one.
local function wake_other(limit, rates, first, last)
  local found = redis.call('ZRANGE', limit .. ':waiting', first, last, 'WITHSCORES')
  for at = 1, #found, 2 do
    local id = found[at]
    if hmget(space .. 'task:' .. id, 'rates') ~= rates and Limits.wake(limit, id, found[at + 1]) then
      return true
    end
  end
end

-- A limit may have woken this task for a free slot, so this wakes one with other rates instead. It searches only both
-- ends of a long queue, and leaves the rest to the limit's regular check.
local SEARCHED = 100
local searched_in_vain = {}
local function pass_places_on(task)
  for key, most in pairs(decoded(task.limits)) do
    local limit = space .. 'limit:' .. key
    local is_free = redis.call('SCARD', limit) < (tonumber(most) or 1)
    if is_free and searched_in_vain[key] ~= task.rates then
      local has_woken = wake_other(limit, task.rates, 0, SEARCHED) or wake_other(limit, task.rates, -SEARCHED, -1)
      searched_in_vain[key] = not has_woken and task.rates
    end
  end
end

-- Parks a task that has left the queue with this score, unless its rates allow an assignment. Returns whether they do.
local function admit(task, score)
  local rank = rank_of(task.key, score)
  local line, due = blocking_line(task.rates, rank)
  if not line then
    redis.call('HSET', task.key, 'rateTurn', without_lane(score))
    return true
  end
  park(task.key, task.id, line, rank)
  if due > Time.now then
    -- Its checks may have become rare while the rate went unused.
    redis.call('ZADD', checks, 'LT', math.ceil(due), line)
  end
  park_followers(task, line, score)
  pass_places_on(task)
  return false
end

local function make_ready(task, turn)
  Used.family_paths[task.id] = hmget(task.key, 'ancestry')
  local score = Hooks.reserve.score(task.id, 0) + turn
  Queue.add_ready_at(pending, space .. 'bell:pending', task.id, string.format('%.17g', score))
end

-- Returns a task that the gate has refused to the queue, with the turn that it had.
local function keep_turn(task)
  make_ready(task, tonumber(hmget(task.key, 'rateTurn') or '') or Time.now)
end

-- Wakes up to `wanted` tasks of a line. Those that another key blocks move to its line. Returns how many it has read.
local function wake_front(line, wanted)
  local most, read = wanted + BACKLOG, 0
  while wanted > 0 and read < most and redis.call('ZSCORE', checks, line) do
    read = read + 1
    for _, task in ipairs(Parking.front(line, 1)) do
      local rank = task.score
      local other_line = blocking_line(hmget(task.key, 'rates'), rank)
      if other_line then
        park(task.key, task.id, other_line, rank)
      else
        Parking.leave(task.key, task.id)
        make_ready(task, rank + head_start(task.key))
        wanted = wanted - 1
      end
    end
  end
  return read
end

-- Warns only the first task of the line, so that a backlog costs no more than one task.
local function warn_of_faster_rate(line, key, rate)
  local faster = Rates.faster_rate(key, rate)
  for _, task in ipairs(faster and Parking.front(line, 1) or {}) do
    local record = '{"kind":"two-rates","key":%s,"rate":%s,"faster":%s,"message":"its key also has a faster rate"}\n'
    Warnings.add_warnings(task.key, string.format(record, cjson.encode(key), cjson.encode(rate), cjson.encode(faster)))
  end
end

-- The bounds (ms) for the next check of a line whose time depends on tasks that are on their way.
local SOONEST, LATEST = 10, 250
-- Woken tasks may find no agent, or no slot of a limit, like many behind them. So the number of tasks that a check
-- wakes doubles with each so many ms in which their rate goes unused.
local DOUBLES_AFTER = 50

-- Wakes the tasks of a line that may be assigned now. Returns the ms until its next check, and how many it has read.
local function check_line(line)
  local rate, key = parts_of(line)
  local due, expects_tasks = Rates.next_assignment(key or '', rate)
  if due > Time.now then
    warn_of_faster_rate(line, key or '', rate)
    local wait = due - Time.now
    return expects_tasks and math.min(math.max(wait, SOONEST), LATEST) or wait, 0
  end
  local unused = Time.now - due
  local wanted = math.min(Rates.room_since(due, rate) * 2 ^ math.floor(unused / DOUBLES_AFTER), BATCH)
  return math.min(math.max(unused, SOONEST), LATEST), wake_front(line, wanted)
end

-- Checks a batch of the lines that are due. Returns the time of the next check, or nil without lines.
local function check_lines()
  local work = 0
  for _, line in ipairs(redis.call('ZRANGEBYSCORE', checks, '-inf', Time.now_text, 'LIMIT', 0, BATCH)) do
    local wait, read = check_line(line)
    redis.call('ZADD', checks, 'XX', Time.now + math.ceil(wait), line)
    work = work + read
    if work >= BATCH then
      break
    end
  end
  return redis.call('ZRANGE', checks, 0, 0, 'WITHSCORES')[2]
end

-- Corrects all times after the clock may have gone back. A check that comes too early only stores its time again.
local function reset_times()
  Rates.reset_starts()
  Clock.make_due(checks, Time.now)
end

return {
  line_of = line_of, parts_of = parts_of, admit = admit, keep_turn = keep_turn, check_lines = check_lines,
  reset_times = reset_times,
}
