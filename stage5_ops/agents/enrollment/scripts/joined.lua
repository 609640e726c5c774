-- Keeps joined agents and the agents of earlier stages apart.

-- Notes why a ready task waits: the agent of stage 1 would ignore its fields of stage 5.
local function leave_to_its_agents(task)
  redis.call('HSET', task, 'waiting', '{"because":"it has fields of stage 5, and waits for an agent of that stage"}')
  redis.call('HDEL', task, 'waitingIds')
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

-- Returns whether the fields of a lease, which are the arguments from number `from` on, include `joined`.
local function parse_is_joined(from)
  for at = from, #ARGV, 2 do
    if ARGV[at] == 'joined' then
      return true
    end
  end
end

-- Returns whether the caller has the name of a joined agent, but has not joined. `key` is agents:joined.
local function name_is_reserved(key, from)
  if parse_is_joined(from) then
    return false
  end
  return redis.call('HEXISTS', key, by) == 1 or redis.call('HEXISTS', space .. 'agents:forgotten', by) == 1
end

return { leave_to_its_agents = leave_to_its_agents, same_labels = same_labels, name_is_reserved = name_is_reserved }
