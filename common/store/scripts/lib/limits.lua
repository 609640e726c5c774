-- Limits by key. A task takes its slots when it goes to an agent, and frees them when it leaves.
local Hooks = require 'hooks'
local Parking = require 'lib.parking'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

local checks = space .. 'parking:limits'
local MAX_WOKEN_PER_CHECK = 500
local QUICK_CHECK_MS = 1000

-- All wait queues are checked at a common tick, so that they wake a sleeping leader together.
local function next_tick()
  return string.format('%d', Time.now + Queue.RECHECK_MS - Time.now % Queue.RECHECK_MS)
end

-- Parks a task. Tasks may give one key different numbers of slots, and each number has a wait queue of its own.
-- limit:<key>:waiting has the order of them all.
local function wait_for_slot(task, id, key, slots, score)
  redis.call('HSET', task, 'limitedBy', key)
  redis.call('ZADD', space .. 'limit:' .. key .. ':waiting', score, id)
  Parking.park(task, id, 'limits:' .. slots .. ':' .. key, score, next_tick())
end

local MIN_BACKLOG = 20
local MAX_FOLLOWERS = 500
local has_parked_followers = false

-- Parks the next ready tasks with the limit that has just refused another task. The leader offers only as many
-- tasks as there are free slots, so a backlog would hold up the queue for long. A script does this once.
local function park_followers(key, slots, from_score)
  if has_parked_followers or redis.call('ZCARD', space .. 'limit:' .. key .. ':waiting') < MIN_BACKLOG then
    return
  end
  has_parked_followers = true
  local pending = space .. 'queue:pending'
  local found = redis.call('ZRANGEBYSCORE', pending, from_score, '+inf', 'WITHSCORES', 'LIMIT', 0, MAX_FOLLOWERS)
  for at = 1, #found, 2 do
    local id = found[at]
    local task = space .. 'task:' .. id
    local status, limits = hmget(task, 'status', 'limits')
    if status == 'PENDING' and limits and decoded(limits)[key] == slots then
      redis.call('ZREM', pending, id)
      wait_for_slot(task, id, key, slots, found[at + 1])
    end
  end
end

-- Takes a slot of each limit of a task that is about to be given to an agent. If a limit has no free slot, the
-- task takes no slot and waits in that limit's queue, with its score. Returns whether the task may be given out.
local function take_slots(task, id, limits, score)
  limits = decoded(limits)
  for key, slots in pairs(limits) do
    local limit = space .. 'limit:' .. key
    if redis.call('SCARD', limit) >= (tonumber(slots) or 1) and redis.call('SISMEMBER', limit, id) == 0 then
      wait_for_slot(task, id, key, tonumber(slots) or 1, score)
      park_followers(key, tonumber(slots) or 1, score)
      return false
    end
  end
  for key in pairs(limits) do
    redis.call('SADD', space .. 'limit:' .. key, id)
  end
  return true
end

local function stop_waiting(task, id, score)
  redis.call('HDEL', task, 'limitedBy')
  Parking.leave(task, id)
  redis.call('ZREM', space .. 'queue:delayed', id)
  Queue.add_ready_at(space .. 'queue:pending', space .. 'bell:pending', id, score)
end

-- Takes a task out of a limit's queue, and makes it ready. Returns false if the entry was out of date.
local function wake(limit, id, score)
  redis.call('ZREM', limit .. ':waiting', id)
  local task = space .. 'task:' .. id
  local status, key = hmget(task, 'status', 'limitedBy')
  local is_waiting = status == 'PENDING' and key and limit == space .. 'limit:' .. key
  if is_waiting then
    stop_waiting(task, id, score)
  end
  return is_waiting
end

-- Makes the task ready that has waited longest for a slot of this limit.
local function wake_next(limit)
  repeat
    local id, score = unpack(redis.call('ZRANGE', limit .. ':waiting', 0, 0, 'WITHSCORES'))
  until not id or wake(limit, id, score)
end

-- Checks up to `count` wait queues that are due. Normally a task that frees a slot wakes the next one. But that one may be
-- cancelled or find no agent, like many behind it. So the check at a tick wakes a task for each free slot. If none of
-- them is parked again and a slot stays free, the next checks come soon, and wake whole batches.
-- Returns whether more wait queues may be due.
local function check_wait_queues(count)
  local work = 0
  for _, wait_queue in ipairs(redis.call('ZRANGEBYSCORE', checks, '-inf', Time.now_text, 'LIMIT', 0, count)) do
    local slots, key = string.match(wait_queue, '^limits:([^:]*):(.*)')
    local limit = space .. 'limit:' .. (key or '')
    local free = (tonumber(slots) or 1) - redis.call('SCARD', limit)
    local is_at_tick = redis.call('ZSCORE', checks, wait_queue) % Queue.RECHECK_MS == 0
    local wanted = is_at_tick and math.min(free, MAX_WOKEN_PER_CHECK) or MAX_WOKEN_PER_CHECK
    redis.call('ZADD', checks, free > 0 and Time.now + QUICK_CHECK_MS or next_tick(), wait_queue)
    for _, task in ipairs(free > 0 and Parking.front(wait_queue, wanted) or {}) do
      redis.call('ZREM', limit .. ':waiting', task.id)
      stop_waiting(task.key, task.id, task.score)
      work = work + 1
    end
    work = work + 1
    if work >= count then
      return true
    end
  end
end

-- Parks a task that waits among the delayed tasks for a slot, or makes it ready. A repair puts it there.
-- Stores from before wait queues have such tasks, too.
local function park_or_wake(task, id, key)
  local limit, slots = space .. 'limit:' .. key, tonumber(decoded(hmget(task, 'limits'))[key]) or 1
  local score = redis.call('ZSCORE', limit .. ':waiting', id) or Hooks.reserve.score(id, Time.now)
  if redis.call('SCARD', limit) >= slots then
    redis.call('ZREM', space .. 'queue:delayed', id)
    return wait_for_slot(task, id, key, slots, score)
  end
  redis.call('ZREM', limit .. ':waiting', id)
  stop_waiting(task, id, score)
end

return {
  take_slots = take_slots, wake_next = wake_next, check_wait_queues = check_wait_queues, park_or_wake = park_or_wake,
  wake = wake,
}
