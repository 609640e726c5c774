-- join_server: checks the token of a further server, and uses it up. A refusal changes nothing.
-- Returns OK, also for a repeat by the same server; UNKNOWN, REVOKED, USED, EXPIRED: the token is
local Time = require 'lib.time'

-- `claim` is the hash of a secret that only the new server has. If `spend` is '0', the token is only checked.
local tokens = KEYS[8]
local id, digest, claim, spend = unpack(ARGV, 3, 6)

local token = cjson.decode(redis.call('HGET', tokens, id) or '{}')
if token.serverDigest ~= digest then
  return 'UNKNOWN'
elseif token.revokedAt then
  return 'REVOKED'
elseif token.used > 0 and token.claim ~= claim then
  return 'USED'
elseif token.expiresAt <= Time.stamp then
  return 'EXPIRED'
end
if spend == '1' then
  token.used, token.claim = 1, claim
  redis.call('HSET', tokens, id, cjson.encode(token))
end
return 'OK'
