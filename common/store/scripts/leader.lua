-- leader: returns the current holder of an office.
-- KEYS    8 the office
-- Returns {candidate, epoch}; {'', 0} if nobody holds it
local Time = require 'lib.time'

local last = redis.call('HMGET', KEYS[8], 'candidate', 'epoch', 'until')
if (tonumber(last[3]) or 0) <= Time.now then
  return {'', '0'}
end
return {last[1] or '', last[2] or '0'}
