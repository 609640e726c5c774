-- put_items: stores some items of a new repair. They expire unless put_repair.lua starts it.
-- Returns OK

local repair = KEYS[8]
local lifetime, fields = ARGV[3], ARGV[4] -- seconds, and a JSON object of texts

if not hmget(repair, 'digest') then
  for name, value in pairs(decoded(fields)) do
    redis.call('HSET', repair, name, value)
  end
  redis.call('EXPIRE', repair, lifetime)
end
return 'OK'
