-- prune_agent_tasks: removes from an agent's tasks in flight the ids of tasks that are not assigned to that agent.
-- Returns how many were removed

local in_flight, agent = KEYS[8], ARGV[3]
local count = #ARGV - 3
local function request(n)
  local key, id = KEYS[8 + n], ARGV[3 + n]
  return key, id
end

local gone = 0
for n = 1, count do
  local key, id = request(n)
  local status, its_agent = hmget(key, 'status', 'agent')
  local assigned = status == 'SCHEDULED' or status == 'DISPATCHED' or status == 'RUNNING'
  if not assigned or its_agent ~= agent then
    gone = gone + redis.call('ZREM', in_flight, id)
  end
end
return gone
