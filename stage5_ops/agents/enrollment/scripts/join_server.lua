-- join_server: checks the token of a further server, and uses it up. A refusal changes nothing.
-- KEYS    8 join:tokens
-- ARGV    3 the token's id  4 its hash  5 the hash of a secret that only the new server has  6 '0' only checks
-- Returns OK, also for a repeat by the same server; UNKNOWN, REVOKED, USED, EXPIRED: the token is
local Time = require 'lib.time'

local token = cjson.decode(redis.call('HGET', KEYS[8], ARGV[3]) or '{}')
if token.serverDigest ~= ARGV[4] then
  return 'UNKNOWN'
elseif token.revokedAt then
  return 'REVOKED'
elseif token.used > 0 and token.claim ~= ARGV[5] then
  return 'USED'
elseif token.expiresAt <= Time.stamp then
  return 'EXPIRED'
end
if ARGV[6] == '1' then
  token.used, token.claim = 1, ARGV[5]
  redis.call('HSET', KEYS[8], ARGV[3], cjson.encode(token))
end
return 'OK'
