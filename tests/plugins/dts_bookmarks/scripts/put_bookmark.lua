-- put_bookmark: stores a bookmark. Repeating it changes nothing.
-- Returns OK; SAME: it has this URL already
local Time = require 'lib.time'

local bookmark, url = KEYS[8], ARGV[3]

if hmget(bookmark, 'url') == url then
  return 'SAME'
end
redis.call('HSET', bookmark, 'url', url, 'updatedBy', by, 'updatedAt', Time.stamp)
return 'OK'
