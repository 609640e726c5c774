-- revoke_join_token: no more agents can join with this token. Those that have joined stay.
-- KEYS    8 join:tokens
-- ARGV    3 its id
-- Returns OK; SAME: it was revoked before; NOT_FOUND
local Time = require 'lib.time'

local stored = redis.call('HGET', KEYS[8], ARGV[3])
if not stored then
  return 'NOT_FOUND'
end
local token = cjson.decode(stored)
if token.revokedAt then
  return 'SAME'
end
token.revokedAt = Time.stamp
-- A full Redis refuses only the first write of a script, and never a deletion. So revoking works then, too.
redis.call('HDEL', KEYS[8], ARGV[3])
redis.call('HSET', KEYS[8], ARGV[3], cjson.encode(token))
return 'OK'
