-- revoke_token: deletes a token, and ends the login links that it has created.
-- Repeating it changes nothing, even if a new token has taken the name.
-- Returns OK; SAME: it was revoked before; NOT_FOUND
local Clock = require 'lib.clock'
local Shared = require 'shared'
local Time = require 'lib.time'

-- `revoked` is tokens:revoked:<digest>. `digest` is '' for an entry that can't be read.
local tokens, last_used, revoked, links, sessions = unpack(KEYS, 8, 12)
local name, digest, remember_digest_seconds, remember_logout_seconds = unpack(ARGV, 3, 6)

local stored = redis.call('HGET', tokens, name)
if not (stored and string.find(stored, digest, 1, true)) then
  return redis.call('EXISTS', revoked) == 1 and 'SAME' or 'NOT_FOUND'
end
redis.call('HDEL', tokens, name)
redis.call('HDEL', last_used, name)
redis.call('HDEL', links, name)
Shared.end_links_of(links, sessions, '/' .. name, remember_logout_seconds)
if digest ~= '' then
  redis.call('SET', revoked, Time.stamp)
  Clock.delete_after(revoked, remember_digest_seconds * 1000)
end
return 'OK'
