-- use_token: records that a token was used now.
-- Returns OK; NOT_FOUND: it was revoked
local Time = require 'lib.time'

local tokens, last_used = KEYS[8], KEYS[9]
local name, digest = ARGV[3], ARGV[4]

local stored = redis.call('HGET', tokens, name)
if not (stored and string.find(stored, digest, 1, true)) then
  return 'NOT_FOUND'
end
redis.call('HSET', last_used, name, Time.stamp)
return 'OK'
