-- use_link: gives a login link to one session. That session can repeat it for a short time, as after a lost answer.
-- Returns OK; SAME; NOT_FOUND: it is unknown, has expired, or was used by another session
local Shared = require 'shared'
local Time = require 'lib.time'

local links, sessions = KEYS[11], KEYS[12]
local token_name, token_digest, link_digest, session_id, repeat_seconds, session_seconds = unpack(ARGV, 3, 8)

local link = cjson.decode(redis.call('HGET', links, token_name) or '{}')
if link.token ~= token_digest or link.digest ~= link_digest or link.expiresAt <= Time.stamp then
  return 'NOT_FOUND'
end
if link.session then
  return link.session == session_id and 'SAME' or 'NOT_FOUND'
end
link.session, link.expiresAt = session_id, Time.iso(Time.now + repeat_seconds * 1000)
redis.call('HSET', links, token_name, cjson.encode(link))
for id, old in pairs(Shared.json_entries(sessions)) do
  if (old.expiresAt or '') <= Time.stamp then
    redis.call('HDEL', sessions, id)
  end
end
local session = { token = token_digest, createdBy = link.createdBy, usedAt = Time.stamp,
  expiresAt = Time.iso(Time.now + session_seconds * 1000) }
redis.call('HSET', sessions, session_id, cjson.encode(session))
return 'OK'
