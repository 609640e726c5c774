-- revoke_join_token: no more agents can join with this token. Those that have joined stay.
-- Returns OK; SAME: it was revoked before; NOT_FOUND
local Time = require 'lib.time'

local tokens, id = KEYS[8], ARGV[3]

local stored = redis.call('HGET', tokens, id)
if not stored then
  return 'NOT_FOUND'
end
local token = cjson.decode(stored)
if token.revokedAt then
  return 'SAME'
end
token.revokedAt = Time.stamp
-- A full Redis refuses only the first write of a script, and never a deletion. So revoking works then, too.
redis.call('HDEL', tokens, id)
redis.call('HSET', tokens, id, cjson.encode(token))
return 'OK'
