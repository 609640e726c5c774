-- unready: stores in an agent's lease why the agent can't start tasks. The leader gives it no tasks meanwhile.
-- Returns OK; FENCED: this boot does not have the lease

-- It gets the same keys as lease.lua. `reason` is '' if the agent can start tasks again. `reason_id` is JSON, or ''.
local lease = KEYS[8]
local boot, reason, reason_id = ARGV[3], ARGV[4], ARGV[5]

if redis.call('HGET', lease, 'boot') ~= boot then
  return 'FENCED'
end
if reason == '' then
  redis.call('HDEL', lease, 'unready', 'unreadyId')
else
  redis.call('HSET', lease, 'unready', reason, 'unreadyId', reason_id)
end
return 'OK'
