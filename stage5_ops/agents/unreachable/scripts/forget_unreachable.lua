-- forget_unreachable: removes the note of wait.lua from tasks that have ended, or whose agent is back.
-- KEYS    8 tasks:unreachable  9 the prefix of task hashes  10 the prefix of agents' keys
-- ARGV    from 3 on: task ids
-- Returns OK
for at = 3, #ARGV do
  local id = ARGV[at]
  local task = KEYS[9] .. id
  local status, agent, boot, since = fields(task, 'status', 'agent', 'boot', 'unreachableSince')
  if status ~= 'RUNNING' or not since or fields(KEYS[10] .. (agent or ''), 'boot') == boot then
    redis.call('ZREM', KEYS[8], id)
    if since then
      redis.call('HDEL', task, 'unreachableSince')
    end
  end
end
return 'OK'
