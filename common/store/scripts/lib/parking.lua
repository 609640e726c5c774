-- Parked tasks. Tasks that wait for the same thing form a wait queue, parked:<name>, in which each keeps its score.
-- They have no timers. Each wait queue is in one index, from which it is checked as a whole:
--   agents:<digest>:<lane>   in parking:agents, with its reason in parking:reasons. The leader checks it.
--   limits:<slots>:<key>     in parking:limits, by the time of its next check (limits.lua).
--   rates:<rate>:<key>       in parking:rates, in the same way (stage5_ops/automation/rates/scripts/rate_lines.lua).
-- A task names its wait queue in the field `parkedIn`. Wait queues are only hints: `enqueue` returns the tasks of a lost
-- one to the queue of ready tasks.
local Queue = require 'lib.queue'

local pending = space .. 'queue:pending'
local delayed = space .. 'queue:delayed'
local reasons = space .. 'parking:reasons'

local function key_of(wait_queue)
  return space .. 'parked:' .. wait_queue
end

local function index_of(wait_queue)
  return space .. 'parking:' .. string.match(wait_queue, '^%l*')
end

local function forget_if_empty(wait_queue)
  if redis.call('EXISTS', key_of(wait_queue)) == 0 then
    redis.call('ZREM', index_of(wait_queue), wait_queue)
    redis.call('HDEL', reasons, wait_queue)
  end
end

-- Takes a task out of its wait queue, if it has one.
local function leave(task, id)
  local wait_queue = hmget(task, 'parkedIn')
  if wait_queue then
    redis.call('HDEL', task, 'parkedIn')
    redis.call('ZREM', key_of(wait_queue), id)
    forget_if_empty(wait_queue)
  end
end

-- Like `leave`, for a task that ends. It keeps the reason of its wait queue, which explains why it never started.
local function leave_with_reason(task, id)
  local wait_queue, own_reason = hmget(task, 'parkedIn', 'waiting')
  if not wait_queue then
    return
  end
  local reason = decoded(redis.call('HGET', reasons, wait_queue))
  if not own_reason and type(reason.waiting) == 'string' and type(reason.waitingIds) == 'string' then
    redis.call('HSET', task, 'waiting', reason.waiting, 'waitingIds', reason.waitingIds)
  end
  leave(task, id)
end

-- Adds a task that is in no queue to a wait queue. The wait queue gets `index_score` in its index.
local function park(task, id, wait_queue, score, index_score)
  leave(task, id)
  redis.call('HSET', task, 'parkedIn', wait_queue)
  redis.call('ZADD', key_of(wait_queue), score, id)
  redis.call('ZADD', index_of(wait_queue), index_score, wait_queue)
end

-- Returns the key of a task's wait queue, if the task is in it and the wait queue will be checked.
local function place_of(task, id)
  local wait_queue = hmget(task, 'parkedIn')
  return wait_queue and redis.call('ZSCORE', key_of(wait_queue), id)
    and redis.call('ZSCORE', index_of(wait_queue), wait_queue) and key_of(wait_queue)
end

-- Returns the `id`, `key` and `score` of the first tasks of a wait queue. It removes the entries of tasks that don't wait
-- there any more, like deleted ones. So it may return fewer than the wait queue has.
local function front(wait_queue, count)
  local tasks = {}
  local found = redis.call('ZRANGE', key_of(wait_queue), 0, count - 1, 'WITHSCORES')
  for at = 1, #found, 2 do
    local id = found[at]
    local key = space .. 'task:' .. id
    local status, parked_in = hmget(key, 'status', 'parkedIn')
    if parked_in ~= wait_queue then
      redis.call('ZREM', key_of(wait_queue), id)
    elseif status ~= 'PENDING' or redis.call('ZSCORE', delayed, id) then
      leave(key, id)
    else
      tasks[#tasks + 1] = { id = id, key = key, score = found[at + 1] }
    end
  end
  forget_if_empty(wait_queue)
  return tasks
end

-- Puts a task from `front` into the queue, with its score. Returns false if it is there already.
local function unpark(task)
  if redis.call('ZSCORE', pending, task.id) then
    return false
  end
  Queue.add_ready_at(pending, space .. 'bell:pending', task.id, task.score)
  return true
end

return {
  reasons = reasons, key_of = key_of, leave = leave, leave_with_reason = leave_with_reason, park = park,
  place_of = place_of, front = front, unpark = unpark,
}
