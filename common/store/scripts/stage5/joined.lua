-- Keeps joined agents and the agents of earlier stages apart.
local Queue = require 'lib.queue'
local Time = require 'lib.time'

-- Takes a ready task out of the queue for a while, because the agent of stage 1 would ignore its fields of stage 5.
local function leave_to_its_agents(task, id)
  redis.call('HSET', task, 'waiting', '{"because":"it has fields of stage 5, and waits for an agent of that stage"}')
  redis.call('HDEL', task, 'waitingIds')
  redis.call('ZADD', space .. 'queue:delayed', Time.now + Queue.LOOK_AGAIN, id)
end

-- Returns whether two tables have the same labels.
local function same_labels(first, second)
  for _, labels in ipairs({ first, second }) do
    for name in pairs(labels) do
      if first[name] ~= second[name] then
        return false
      end
    end
  end
  return true
end

-- Returns whether the caller has the name of a joined agent, but the fields of its lease from ARGV[from] on have no
-- `joined`. `key` is agents:joined, or nil.
local function name_is_reserved(key, from)
  local reserved = key and redis.call('HEXISTS', key, by) == 1
  for at = from, #ARGV, 2 do
    reserved = reserved and ARGV[at] ~= 'joined'
  end
  return reserved
end

return { leave_to_its_agents = leave_to_its_agents, same_labels = same_labels, name_is_reserved = name_is_reserved }
