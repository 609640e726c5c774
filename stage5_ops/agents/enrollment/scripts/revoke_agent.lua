-- revoke_agent: ends an agent's credential. Its lease stays, because its tasks may run until that ends.
-- KEYS    as in `join`
-- ARGV    3 agent  4 '1' if its server now runs without an agent; `enroll_local` undoes only such a revocation
-- Returns OK; SAME: it was revoked before; NOT_FOUND: no agent has joined with this name
local Time = require 'lib.time'

local credential = redis.call('HGET', KEYS[8], ARGV[3])
if not credential then
  return 'NOT_FOUND'
end
local identity = cjson.decode(redis.call('HGET', KEYS[9], credential) or '{}')
local retired = ARGV[4] == '1' or nil
if identity.revokedAt and (retired or not identity.retired) then
  return 'SAME'
end
-- A full Redis refuses only the first write of a script, and never a deletion. So revoking works then, too.
redis.call('HDEL', KEYS[9], credential)
identity.revokedAt, identity.retired = Time.stamp, retired
redis.call('HSET', KEYS[9], credential, cjson.encode(identity))
-- It is gone on purpose, so no banner or alert should call it lost.
local readable, seen = pcall(cjson.decode, redis.call('HGET', KEYS[14], ARGV[3]) or '')
if readable and type(seen) == 'table' then
  seen.stopped = true
  seen.revoked = true
  redis.call('HSET', KEYS[14], ARGV[3], cjson.encode(seen))
end
return 'OK'
