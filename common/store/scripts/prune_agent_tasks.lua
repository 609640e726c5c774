-- prune_agent_tasks: removes from an agent's list the ids of tasks that are not assigned to that agent.
-- KEYS    8 the agent's list of tasks
--         then per id: the task's hash
-- ARGV    3 agent, then the ids
-- Returns how many were removed
local gone = 0
for at = 4, #ARGV do
  local found = { fields(KEYS[at + 5], 'status', 'agent') }
  local status = found[1]
  local with = status == 'SCHEDULED' or status == 'DISPATCHED' or status == 'RUNNING'
  if not with or found[2] ~= ARGV[3] then
    gone = gone + redis.call('ZREM', KEYS[8], ARGV[at])
  end
end
return gone
