-- leader: returns the current leader of an election.
-- Returns {candidate, epoch}; {'', 0} if nobody leads
local Time = require 'lib.time'

local election = KEYS[8]

local candidate, epoch, term_ends = unpack(redis.call('HMGET', election, 'candidate', 'epoch', 'until'))
if (tonumber(term_ends) or 0) <= Time.now then
  return { '', '0' }
end
return { candidate or '', epoch or '0' }
