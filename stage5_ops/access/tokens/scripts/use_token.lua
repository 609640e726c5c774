-- use_token: records that a token was used now.
-- KEYS    8 tokens  9 tokens:used
-- ARGV    3 its name  4 its hash
-- Returns OK; NOT_FOUND: it was revoked
local Time = require 'lib.time'

local stored = redis.call('HGET', KEYS[8], ARGV[3])
if not (stored and string.find(stored, ARGV[4], 1, true)) then
  return 'NOT_FOUND'
end
redis.call('HSET', KEYS[9], ARGV[3], Time.stamp)
return 'OK'
