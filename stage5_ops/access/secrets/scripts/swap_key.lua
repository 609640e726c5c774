-- swap_key: changes the ids of the current and the next key, if they are still as the caller read them.
-- KEYS    8 secrets:key
-- ARGV    3 current  4 next, both as read  5 current  6 next, from now on. '' means none.
-- Returns OK; CONFLICT: another task-manager has changed them
local found = redis.call('HMGET', KEYS[8], 'current', 'next')
if (found[1] or '') ~= ARGV[3] or (found[2] or '') ~= ARGV[4] then
  return 'CONFLICT'
end
redis.call('HSET', KEYS[8], 'current', ARGV[5], 'next', ARGV[6])
return 'OK'
