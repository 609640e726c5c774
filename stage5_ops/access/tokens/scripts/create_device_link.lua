-- create_device_link: stores the link for a second device of a session. Repeating it changes nothing.
-- Returns OK; SAME
local Clock = require 'lib.clock'
local Time = require 'lib.time'

-- `link` is tokens:device:<digest>. `login` is the first device's session, as JSON.
local link = KEYS[8]
local login, valid_seconds = ARGV[3], ARGV[4]

if redis.call('EXISTS', link) == 1 then
  return 'SAME'
end
redis.call('HSET', link, 'login', login, 'expiresAt', Time.iso(Time.now + valid_seconds * 1000))
Clock.delete_after(link, valid_seconds * 1000)
return 'OK'
