-- use_device_link: gives the link for a second device to one browser, which can repeat it after a lost answer.
-- Returns {OK, the first device's session}; {SAME, that session};
--         {NOT_FOUND}: it is unknown, has expired or was used by another browser, or that session has ended
local Time = require 'lib.time'

local link, browser = KEYS[8], ARGV[3]

local login, expires_at, used_by = unpack(redis.call('HMGET', link, 'login', 'expiresAt', 'usedBy'))
if not login or expires_at <= Time.stamp or (used_by and used_by ~= browser) then
  return { 'NOT_FOUND' }
end
if redis.call('EXISTS', space .. 'tokens:logout:' .. cjson.decode(login).id) == 1 then
  return { 'NOT_FOUND' }
end
redis.call('HSET', link, 'usedBy', browser)
return { used_by and 'SAME' or 'OK', login }
