-- Parked tasks. Tasks that wait for the same thing form a line, parked:<line>, in which each keeps its turn. They have no
-- timers. Each line is in one index, from which it is checked as a whole:
--   agents:<digest>:<lane>   in parking:agents, with its reason in parking:reasons. The leader checks it.
--   limits:<slots>:<key>     in parking:limits, by the time of its next check (limits.lua).
--   rates:<rate>:<key>       in parking:rates, in the same way (stage5/rate_lines.lua).
-- A task names its line in the field `parkedIn`. Lines are hints, like the queues: `enqueue` returns the tasks of a lost
-- line to the queue. The `enqueue` of a release without parking does that with all parked tasks.
local Queue = require 'lib.queue'

local pending, delayed, reasons = space .. 'queue:pending', space .. 'queue:delayed', space .. 'parking:reasons'

local function key_of(line)
  return space .. 'parked:' .. line
end

local function index_of(line)
  return space .. 'parking:' .. string.match(line, '^%l*')
end

local function forget_if_empty(line)
  if redis.call('EXISTS', key_of(line)) == 0 then
    redis.call('ZREM', index_of(line), line)
    redis.call('HDEL', reasons, line)
  end
end

-- Takes a task out of its line, if it has one.
local function leave(task, id)
  local line = hmget(task, 'parkedIn')
  if line then
    redis.call('HDEL', task, 'parkedIn')
    redis.call('ZREM', key_of(line), id)
    forget_if_empty(line)
  end
end

-- Like `leave`, for a task that ends. It keeps the reason of its line, which explains why it never started.
local function leave_with_reason(task, id)
  local line, own_reason = hmget(task, 'parkedIn', 'waiting')
  if not line then
    return
  end
  local reason = decoded(redis.call('HGET', reasons, line))
  if not own_reason and type(reason.waiting) == 'string' and type(reason.waitingIds) == 'string' then
    redis.call('HSET', task, 'waiting', reason.waiting, 'waitingIds', reason.waitingIds)
  end
  leave(task, id)
end

-- Adds a task that is in no queue to a line. The line gets `score` in its index.
local function park(task, id, line, turn, score)
  leave(task, id)
  redis.call('HSET', task, 'parkedIn', line)
  redis.call('ZADD', key_of(line), turn, id)
  redis.call('ZADD', index_of(line), score, line)
end

-- Returns the key of a task's line, if the task is in it and the line will be checked.
local function place_of(task, id)
  local line = hmget(task, 'parkedIn')
  return line and redis.call('ZSCORE', key_of(line), id) and redis.call('ZSCORE', index_of(line), line) and key_of(line)
end

-- Returns the `id`, `key` and `turn` of the first tasks of a line. It removes the entries of tasks that don't wait there
-- any more, which older releases leave behind. So it may return fewer than the line has.
local function front(line, count)
  local tasks = {}
  local found = redis.call('ZRANGE', key_of(line), 0, count - 1, 'WITHSCORES')
  for at = 1, #found, 2 do
    local id = found[at]
    local key = space .. 'task:' .. id
    local status, its_line = hmget(key, 'status', 'parkedIn')
    if its_line ~= line then
      redis.call('ZREM', key_of(line), id)
    elseif status ~= 'PENDING' or redis.call('ZSCORE', delayed, id) then
      leave(key, id)
    else
      tasks[#tasks + 1] = { id = id, key = key, turn = found[at + 1] }
    end
  end
  forget_if_empty(line)
  return tasks
end

-- Puts a task from `front` into the queue, with its turn. Returns false if it is there already.
local function unpark(task)
  if redis.call('ZSCORE', pending, task.id) then
    return false
  end
  Queue.add_ready_at(pending, space .. 'bell:pending', task.id, task.turn)
  return true
end

return {
  reasons = reasons, key_of = key_of, leave = leave, leave_with_reason = leave_with_reason, park = park,
  place_of = place_of, front = front, unpark = unpark,
}
