-- end_sessions: ends one session of a person, or all of them.
-- KEYS    8 login:sessions  9 login:ends  10 login:person:<the person>
-- ARGV    3 the id of the session; '' for all
-- Returns the ids of the sessions that it has ended
local Time = require 'lib.time'

local ended = {}
for _, id in ipairs(redis.call('ZRANGE', KEYS[10], 0, -1)) do
  if ARGV[3] == '' or ARGV[3] == id then
    if tonumber(redis.call('ZSCORE', KEYS[9], id) or 0) > Time.now then
      ended[#ended + 1] = id
    end
    redis.call('HDEL', KEYS[8], id)
    redis.call('ZREM', KEYS[9], id)
    redis.call('ZREM', KEYS[10], id)
  end
end
return ended
