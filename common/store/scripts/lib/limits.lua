-- Limits by key. A task takes its places when it goes to an agent, and frees them when it leaves.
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

-- Makes the task ready that has waited longest for a place under this limit.
local function next_in_limit(limit)
  while true do
    local first = redis.call('ZPOPMIN', limit .. ':waiting')
    if #first == 0 then
      return
    end
    local task = space .. 'task:' .. first[1]
    local found = { fields(task, 'status', 'limitedBy') }
    if found[1] == 'PENDING' and found[2] and limit == space .. 'limit:' .. found[2] then
      redis.call('HDEL', task, 'limitedBy')
      redis.call('ZREM', space .. 'queue:delayed', first[1])
      Queue.ready_at(space .. 'queue:pending', space .. 'bell:pending', first[1], first[2])
      return
    end
  end
end

return { take_places = take_places, next_in_limit = next_in_limit }
