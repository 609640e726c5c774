-- create_link: stores the login link of a token, in place of its earlier one. Repeating it changes nothing.
-- Returns {OK, when it expires}; {SAME, when it expires}; {NOT_FOUND, ''}: the token was revoked
local Time = require 'lib.time'

local tokens, links = KEYS[8], KEYS[11]
local token_name, token_digest, link_digest, valid_seconds = unpack(ARGV, 3, 6)

local token = redis.call('HGET', tokens, token_name)
if not (token and string.find(token, token_digest, 1, true)) then
  return { 'NOT_FOUND', '' }
end
local stored = redis.call('HGET', links, token_name)
if stored and string.find(stored, link_digest, 1, true) then
  return { 'SAME', cjson.decode(stored).expiresAt }
end
local link = { token = token_digest, digest = link_digest, createdBy = by,
  expiresAt = Time.iso(Time.now + valid_seconds * 1000) }
redis.call('HSET', links, token_name, cjson.encode(link))
return { 'OK', link.expiresAt }
