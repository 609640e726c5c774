-- start_session: stores a session. Repeating it changes nothing, even after the session has ended.
-- KEYS    8 login:sessions  9 login:ends  10 login:person:<its person>  11 login:used:<hash of its ID token>
-- ARGV    3 its id  4 its other fields, as JSON  5 its length in seconds  6 for how many seconds the ID token is valid
--         7 the most sessions of one person
-- Returns {OK, the session}; {SAME, the session}; {CONFLICT}: the ID token was used before
local Clock = require 'lib.clock'
local Time = require 'lib.time'

local id = ARGV[3]
local used_by = redis.call('GET', KEYS[11])
if used_by then
  local stored = used_by == id and redis.call('HGET', KEYS[8], id)
  return stored and { 'SAME', stored } or { 'CONFLICT' }
end

local function remove(old)
  redis.call('HDEL', KEYS[8], old)
  redis.call('ZREM', KEYS[9], old)
end

-- Logins remove the sessions that have expired, so that no process has to look for them.
local expired = Clock.deletion_waits() and 0 or Time.now
for _, old in ipairs(redis.call('ZRANGEBYSCORE', KEYS[9], '-inf', expired, 'LIMIT', 0, 200)) do
  remove(old)
end
local kept = 1
for _, old in ipairs(redis.call('ZREVRANGE', KEYS[10], 0, -1)) do
  if kept < tonumber(ARGV[7]) and tonumber(redis.call('ZSCORE', KEYS[9], old) or 0) > expired then
    kept = kept + 1
  else
    remove(old)
    redis.call('ZREM', KEYS[10], old)
  end
end

local length = tonumber(ARGV[5]) * 1000
-- Not with cjson, which would turn an empty list into an object.
local stored = string.format('{"createdAt":"%s","expiresAt":"%s",', Time.stamp, Time.iso(Time.now + length)) .. string.sub(ARGV[4], 2)
redis.call('HSET', KEYS[8], id, stored)
redis.call('ZADD', KEYS[9], string.format('%.0f', Time.now + length), id)
redis.call('ZADD', KEYS[10], Time.now_text, id)
redis.call('SET', KEYS[11], id)
Clock.delete_after(KEYS[11], ARGV[6] * 1000)
local last_end = tonumber(redis.call('ZSCORE', KEYS[9], redis.call('ZRANGE', KEYS[9], -1, -1)[1]))
for number = 8, 10 do
  Clock.delete_after(KEYS[number], last_end - Time.now)
end
return { 'OK', stored }
