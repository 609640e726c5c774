-- unready: stores in an agent's lease why the agent can't start tasks. The leader gives it no tasks meanwhile.
-- KEYS    8 the agent's lease  9-11 as in `lease`; not used
-- ARGV    3 boot  4 the reason; '' if it can start tasks again  5 its id as JSON, or ''
-- Returns OK; FENCED: this boot does not have the lease
if redis.call('HGET', KEYS[8], 'boot') ~= ARGV[3] then
  return 'FENCED'
end
if ARGV[4] == '' then
  redis.call('HDEL', KEYS[8], 'unready', 'unreadyId')
else
  redis.call('HSET', KEYS[8], 'unready', ARGV[4], 'unreadyId', ARGV[5])
end
return 'OK'
