-- revoke_token: deletes a token, and ends the login links that it has created.
-- Repeating it changes nothing, even if a new token has taken the name.
-- KEYS    8 tokens  9 tokens:used  10 tokens:revoked:<its hash>  11 tokens:links  12 tokens:sessions
-- ARGV    3 its name  4 its hash; '' for an entry that can't be read  5 for how many seconds to remember the hash
--         6 for how many seconds to remember the end of a session
-- Returns OK; SAME: it was revoked before; NOT_FOUND
local Clock = require 'lib.clock'
local Shared = require 'shared'
local Time = require 'lib.time'

local stored = redis.call('HGET', KEYS[8], ARGV[3])
if not (stored and string.find(stored, ARGV[4], 1, true)) then
  return redis.call('EXISTS', KEYS[10]) == 1 and 'SAME' or 'NOT_FOUND'
end
redis.call('HDEL', KEYS[8], ARGV[3])
redis.call('HDEL', KEYS[9], ARGV[3])
redis.call('HDEL', KEYS[11], ARGV[3])
Shared.end_links_of('/' .. ARGV[3], ARGV[6])
if ARGV[4] ~= '' then
  redis.call('SET', KEYS[10], Time.stamp)
  Clock.delete_after(KEYS[10], ARGV[5] * 1000)
end
return 'OK'
