-- start_session: stores a session. Repeating it changes nothing, even after the session has ended.
-- Returns {OK, the session}; {SAME, the session}; {CONFLICT}: the ID token was used before
local Clock = require 'lib.clock'
local Time = require 'lib.time'

-- Keys: login:sessions, login:ends, login:person:<its person>, login:used:<hash of its ID token>.
local sessions, ends, of_person, used_token = unpack(KEYS, 8, 11)
-- `json` has the session's other fields. The ID token is valid for `token_seconds`.
local id, json, seconds, token_seconds, most_of_person = unpack(ARGV, 3, 7)

local used_by = redis.call('GET', used_token)
if used_by then
  local stored = used_by == id and redis.call('HGET', sessions, id)
  return stored and { 'SAME', stored } or { 'CONFLICT' }
end

local function remove(old)
  redis.call('HDEL', sessions, old)
  redis.call('ZREM', ends, old)
end

-- Logins remove the sessions that have expired, so that no process has to look for them.
local expired = Clock.deletion_waits() and 0 or Time.now
for _, old in ipairs(redis.call('ZRANGEBYSCORE', ends, '-inf', expired, 'LIMIT', 0, 200)) do
  remove(old)
end
local kept = 1
for _, old in ipairs(redis.call('ZREVRANGE', of_person, 0, -1)) do
  if kept < tonumber(most_of_person) and tonumber(redis.call('ZSCORE', ends, old) or 0) > expired then
    kept = kept + 1
  else
    remove(old)
    redis.call('ZREM', of_person, old)
  end
end

local length = tonumber(seconds) * 1000
-- Not with cjson, which would turn an empty list into an object.
local stored = string.format('{"createdAt":"%s","expiresAt":"%s",', Time.stamp, Time.iso(Time.now + length))
  .. string.sub(json, 2)
redis.call('HSET', sessions, id, stored)
redis.call('ZADD', ends, string.format('%.0f', Time.now + length), id)
redis.call('ZADD', of_person, Time.now_text, id)
redis.call('SET', used_token, id)
Clock.delete_after(used_token, token_seconds * 1000)
local last_end = tonumber(redis.call('ZSCORE', ends, redis.call('ZRANGE', ends, -1, -1)[1]))
for _, key in ipairs({ sessions, ends, of_person }) do
  Clock.delete_after(key, last_end - Time.now)
end
return { 'OK', stored }
