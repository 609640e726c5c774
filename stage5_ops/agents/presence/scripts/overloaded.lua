-- overloaded: notes that the server can't keep up with its work now.
-- Returns OK
local Time = require 'lib.time'

-- After a gap of more than `gap_ms`, a new overload begins. After `stretched`, renew.lua grants longer leases.
local gateway = KEYS[8]
local gap_ms = tonumber(ARGV[3])

local last = tonumber(redis.call('HGET', gateway, 'overloaded')) or 0
if math.abs(Time.now - last) > gap_ms then
  redis.call('HSET', gateway, 'overloadedSince', Time.now_text)
end
redis.call('HSET', gateway, 'overloaded', Time.now_text, 'stretched', Time.now_text)
return 'OK'
