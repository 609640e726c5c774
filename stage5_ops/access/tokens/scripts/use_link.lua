-- use_link: gives a login link to one session. That session can repeat it for a short time, as after a lost answer.
-- KEYS    11 tokens:links  12 tokens:sessions
-- ARGV    3 the token's name  4 the token's hash  5 the link's hash  6 the session  7 that time, in seconds
--         8 how many seconds the session lasts
-- Returns OK; SAME; NOT_FOUND: it is unknown, has expired, or was used by another session
local Shared = require 'shared'
local Time = require 'lib.time'

local link = cjson.decode(redis.call('HGET', KEYS[11], ARGV[3]) or '{}')
if link.token ~= ARGV[4] or link.digest ~= ARGV[5] or link.expiresAt <= Time.stamp then
  return 'NOT_FOUND'
end
if link.session then
  return link.session == ARGV[6] and 'SAME' or 'NOT_FOUND'
end
link.session, link.expiresAt = ARGV[6], Time.iso(Time.now + ARGV[7] * 1000)
redis.call('HSET', KEYS[11], ARGV[3], cjson.encode(link))
for id, old in pairs(Shared.json_entries(KEYS[12])) do
  if (old.expiresAt or '') <= Time.stamp then
    redis.call('HDEL', KEYS[12], id)
  end
end
local session = { token = ARGV[4], createdBy = link.createdBy, usedAt = Time.stamp, expiresAt = Time.iso(Time.now + ARGV[8] * 1000) }
redis.call('HSET', KEYS[12], ARGV[6], cjson.encode(session))
return 'OK'
