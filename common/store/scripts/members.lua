-- members: returns the current members of a group.
-- Returns a flat list of members and their info ('' if it is missing)
local Time = require 'lib.time'

local members, infos = KEYS[8], KEYS[9]

local found = {}
for _, member in ipairs(redis.call('ZRANGEBYSCORE', members, '(' .. Time.now, '+inf')) do
  found[#found + 1] = member
  found[#found + 1] = redis.call('HGET', infos, member) or ''
end
return found
