-- end_sessions: ends one session of a person, or all of them.
-- Returns the ids of the sessions that it has ended
local Time = require 'lib.time'

-- Keys: login:sessions, login:ends, login:person:<the person>. `wanted` is the id of a session; '' for all.
local sessions, ends, of_person = unpack(KEYS, 8, 10)
local wanted = ARGV[3]

local ended = {}
for _, id in ipairs(redis.call('ZRANGE', of_person, 0, -1)) do
  if wanted == '' or wanted == id then
    if tonumber(redis.call('ZSCORE', ends, id) or 0) > Time.now then
      ended[#ended + 1] = id
    end
    redis.call('HDEL', sessions, id)
    redis.call('ZREM', ends, id)
    redis.call('ZREM', of_person, id)
  end
end
return ended
