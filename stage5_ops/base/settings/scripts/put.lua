-- put: sets a field of a hash, or deletes it if the value is empty. It also works at maxmemory.
-- Returns OK
local hash = KEYS[8]
local field, value = unpack(ARGV, 3, 4)

-- A full Redis refuses a script only at its first write, and never refuses a deletion.
redis.call('HDEL', hash, field)
if value ~= '' then
  redis.call('HSET', hash, field, value)
end
return 'OK'
