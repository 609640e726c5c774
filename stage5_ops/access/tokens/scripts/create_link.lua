-- create_link: stores the login link of a token, in place of its earlier one. Repeating it changes nothing.
-- KEYS    8 tokens  11 tokens:links
-- ARGV    3 the token's name  4 the token's hash  5 the link's hash  6 for how many seconds the link is valid
-- Returns {OK, when it expires}; {SAME, when it expires}; {NOT_FOUND, ''}: the token was revoked
local Time = require 'lib.time'

local token = redis.call('HGET', KEYS[8], ARGV[3])
if not (token and string.find(token, ARGV[4], 1, true)) then
  return { 'NOT_FOUND', '' }
end
local stored = redis.call('HGET', KEYS[11], ARGV[3])
if stored and string.find(stored, ARGV[5], 1, true) then
  return { 'SAME', cjson.decode(stored).expiresAt }
end
local link = { token = ARGV[4], digest = ARGV[5], createdBy = by, expiresAt = Time.iso(Time.now + ARGV[6] * 1000) }
redis.call('HSET', KEYS[11], ARGV[3], cjson.encode(link))
return { 'OK', link.expiresAt }
