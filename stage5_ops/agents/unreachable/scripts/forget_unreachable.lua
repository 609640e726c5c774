-- forget_unreachable: removes the note of wait.lua from tasks that have ended, or whose agent is back.
-- Returns OK

local unreachable, task_prefix, lease_prefix = unpack(KEYS, 8, 10)
local count = #ARGV - 2
local function request(n)
  local id = ARGV[2 + n]
  return id, task_prefix .. id
end

for n = 1, count do
  local id, task = request(n)
  local status, agent, boot, since = hmget(task, 'status', 'agent', 'boot', 'unreachableSince')
  if status ~= 'RUNNING' or not since or hmget(lease_prefix .. (agent or ''), 'boot') == boot then
    redis.call('ZREM', unreachable, id)
    if since then
      redis.call('HDEL', task, 'unreachableSince')
    end
  end
end
return 'OK'
