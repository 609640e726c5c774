-- The queues of ready and of delayed tasks. They are only hints: the hash of a task decides.
local Hooks = require 'hooks'
local Order = require 'lib.order'
local Status = require 'lib.status'
local Time = require 'lib.time'

-- Wakes whoever blocks on the list with this name. One element is enough.
local function send_wakeup(wakeup)
  if redis.call('LLEN', space .. wakeup) == 0 then
    redis.call('LPUSH', space .. wakeup, 1)
  end
end

-- Removes an id that has no task from the queue and the PENDING index, or it would be returned again and again.
local function forget_id(pending, id)
  redis.call('ZREM', pending, id)
  redis.call('ZREM', Status.index.PENDING, id)
  Hooks.removed.id(id)
end

local has_sent_wakeup = false

-- Adds a task to the queue of ready tasks with the score `at` (ms), and wakes a waiting agent or leader.
local function add_ready_at(pending, wakeup, id, at)
  redis.call('ZADD', pending, at, id)
  -- One wake-up signal is enough.
  if not has_sent_wakeup and redis.call('LLEN', wakeup) == 0 then
    redis.call('LPUSH', wakeup, '1')
  end
  has_sent_wakeup = true
end

-- Adds a task to the queue of ready tasks. Its score is when it became ready: at `since` (ms), or now. Each level of
-- priority above the default of 4 counts as a minute of waiting, so tasks of a low priority are not delayed forever.
local function add_ready(pending, wakeup, id, priority, since)
  local is_default = not (priority or since)
  local at = is_default and Time.now_text or (since or Time.now) - ((tonumber(priority) or 4) - 4) * 60000
  local score = Hooks.reserve.score(id, at)
  add_ready_at(pending, wakeup, id, string.find(id, '.', 1, true) and Order.by_number(id, score) or score)
end

-- Adds a PENDING task to the delayed ones if it is due later, else to the ready ones. `due` is ISO 8601 text or nil.
local function enqueue(delayed, pending, wakeup, id, due, priority)
  local at = due and Time.instant(due)
  if at and at > Time.now then
    redis.call('ZADD', delayed, at, id)
    -- Wake the leader for the first delayed task, because a leader without tasks rarely polls for delayed ones.
    if redis.call('ZCARD', delayed) == 1 then
      send_wakeup('bell:needs')
    end
  else
    add_ready(pending, wakeup, id, priority)
  end
end

-- A task that waits for other tasks or a feature is checked again after this many ms, and so is a limit.
local RECHECK_MS = 5000

-- Has `promote` check a waiting task after about `ms` or later, in case the hint that should wake it is lost. Each
-- usual check moves up to a second towards a common tick, so that tasks which wait long wake a sleeping leader together.
local function check_later(id, ms)
  local after = Hooks.turn.check(id, ms)
  local earlier = after == RECHECK_MS and math.min(Time.now % RECHECK_MS, 1000) or 0
  redis.call('ZADD', space .. 'queue:delayed', string.format('%d', Time.now + after - earlier), id)
end

local MANY_DELAYED_TASKS = 3000
local LONG_WAIT_MS = 30000

-- Like `check_later`, for a wait whose end surely leaves a hint. Thousands of such tasks share 1,000 checks a second
-- at first, and ever fewer as they wait longer, down to 50.
local function check_rarely(id, ms)
  local count = ms >= RECHECK_MS and redis.call('ZCARD', space .. 'queue:delayed') or 0
  local since = count > MANY_DELAYED_TASKS and Time.instant(hmget(space .. 'task:' .. id, 'updatedAt') or '')
  if not since or Time.now - since < LONG_WAIT_MS then
    return check_later(id, math.max(ms, count))
  end
  local at = Time.now + math.min(20 * count, 20 * (Time.now - since))
  redis.call('ZADD', space .. 'queue:delayed', string.format('%d', at - at % RECHECK_MS), id)
end

-- Has the next `promote` check a waiting task. `by_number` adds less than 25 ms.
local function check_now(id)
  redis.call('ZADD', space .. 'queue:delayed', Order.by_number(id, Time.now - 25), id)
end

-- Postpones `due` if one of the further values is set.
local function unless_waiting(due, priority, ...)
  for n = 1, select('#', ...) do
    if select(n, ...) then
      return Time.iso(Time.now + RECHECK_MS), priority
    end
  end
  return due, priority
end

-- Returns when a task is due, and its priority, as arguments for `enqueue`.
local function due_and_priority(task)
  return unless_waiting(hmget(task, 'dueAt', 'priority', 'waitsFor', 'limitedBy', unpack(Hooks.fields.waiting)))
end

return {
  send_wakeup = send_wakeup, forget_id = forget_id, add_ready_at = add_ready_at, add_ready = add_ready, enqueue = enqueue,
  RECHECK_MS = RECHECK_MS, check_later = check_later, check_rarely = check_rarely, check_now = check_now,
  due_and_priority = due_and_priority,
}
