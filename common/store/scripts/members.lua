-- members: returns the current members of a group.
-- KEYS    8 the group's members  9 their info
-- Returns a flat list of members and their info ('' if it is missing)
local Time = require 'lib.time'

local found = {}
for _, member in ipairs(redis.call('ZRANGEBYSCORE', KEYS[8], '(' .. Time.now, '+inf')) do
  found[#found + 1] = member
  found[#found + 1] = redis.call('HGET', KEYS[9], member) or ''
end
return found
