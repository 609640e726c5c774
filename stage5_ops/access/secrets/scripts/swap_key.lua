-- swap_key: changes the ids of the current and the next key, if they are still as the caller read them.
-- Returns OK; CONFLICT: another task-manager has changed them

-- `key_ids` is secrets:key. An id is '' for none.
local key_ids = KEYS[8]
local seen_current, seen_next, new_current, new_next = unpack(ARGV, 3, 6)

local current, following = unpack(redis.call('HMGET', key_ids, 'current', 'next'))
if (current or '') ~= seen_current or (following or '') ~= seen_next then
  return 'CONFLICT'
end
redis.call('HSET', key_ids, 'current', new_current, 'next', new_next)
return 'OK'
