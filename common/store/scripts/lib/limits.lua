-- Limits by key. A task takes its places when it goes to an agent, and frees them when it leaves.
local Hooks = require 'hooks'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

-- Takes a place under each limit of a task that is about to be given to an agent. If a limit has no free place, the
-- task takes no place and waits in that limit's queue, with its turn. Returns whether the task may be given out.
local function take_places(task, id, limits, its_turn)
  limits = decoded(limits)
  for key, most in pairs(limits) do
    local limit = space .. 'limit:' .. key
    if redis.call('SCARD', limit) >= (tonumber(most) or 1) and redis.call('SISMEMBER', limit, id) == 0 then
      redis.call('HSET', task, 'limitedBy', key)
      redis.call('ZADD', limit .. ':waiting', its_turn, id)
      redis.call('ZADD', space .. 'queue:delayed', Time.now + Queue.LOOK_AGAIN, id)
      return false
    end
  end
  for key in pairs(limits) do
    redis.call('SADD', space .. 'limit:' .. key, id)
  end
  return true
end

local function stop_waiting(task, id, its_turn)
  redis.call('HDEL', task, 'limitedBy')
  redis.call('ZREM', space .. 'queue:delayed', id)
  Queue.ready_at(space .. 'queue:pending', space .. 'bell:pending', id, its_turn)
end

-- Makes the task ready that has waited longest for a place under this limit.
local function next_in_limit(limit)
  while true do
    local id, its_turn = unpack(redis.call('ZPOPMIN', limit .. ':waiting'))
    if not id then
      return
    end
    local task = space .. 'task:' .. id
    local status, key = hmget(task, 'status', 'limitedBy')
    if status == 'PENDING' and key and limit == space .. 'limit:' .. key then
      return stop_waiting(task, id, its_turn)
    end
  end
end

-- Checks a task that waits for a place under a limit. Normally the task before it wakes it. But that task may not have
-- found an agent, so this task becomes ready if there is a free place.
local function look_for_place(task, id, key)
  local limit, most = space .. 'limit:' .. key, tonumber(decoded(hmget(task, 'limits'))[key]) or 1
  if redis.call('SCARD', limit) >= most then
    return Queue.check_later(id, Queue.LOOK_AGAIN)
  end
  local its_turn = redis.call('ZSCORE', limit .. ':waiting', id)
  redis.call('ZREM', limit .. ':waiting', id)
  stop_waiting(task, id, its_turn or Hooks.turn.task(id, Time.now))
end

return { take_places = take_places, next_in_limit = next_in_limit, look_for_place = look_for_place }
