-- use_link: gives a login link to one session. That session can repeat it for a short time, as after a lost answer.
-- KEYS    11 tokens:links
-- ARGV    3 the token's name  4 the token's hash  5 the link's hash  6 the session  7 that time, in seconds
-- Returns OK; SAME; NOT_FOUND: it is unknown, has expired, or was used by another session
local link = cjson.decode(redis.call('HGET', KEYS[11], ARGV[3]) or '{}')
if link.token ~= ARGV[4] or link.digest ~= ARGV[5] or link.expiresAt <= stamp then
  return 'NOT_FOUND'
end
if link.session then
  return link.session == ARGV[6] and 'SAME' or 'NOT_FOUND'
end
link.session, link.expiresAt = ARGV[6], iso(now + ARGV[7] * 1000)
redis.call('HSET', KEYS[11], ARGV[3], cjson.encode(link))
return 'OK'
