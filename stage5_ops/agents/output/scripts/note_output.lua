-- note_output: a direct agent has output to send.
-- Returns {how many direct agents have had output lately, 1 if somebody reads a log of this one or 0}
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- note_reader.lua fills `watched`.
local printing, watched = unpack(KEYS, 8, 9)
local counts_for_ms = tonumber(ARGV[3])

Tools.skip_disk()
for _, key in ipairs({ printing, watched }) do
  redis.call('ZREMRANGEBYSCORE', key, '-inf', Time.now - counts_for_ms)
  -- The clock may have been set back.
  redis.call('ZREMRANGEBYSCORE', key, Time.now + counts_for_ms, '+inf')
end
redis.call('ZADD', printing, Time.now_text, by)
return { redis.call('ZCARD', printing), redis.call('ZSCORE', watched, by) and 1 or 0 }
