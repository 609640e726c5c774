-- register: registers a member's boot in a group, for a limited time. Expired members are removed.
-- KEYS    8 the group's members  9 their info  10 the group's channel
-- ARGV    3 for how many ms  4 boot  5 info as JSON
--         6 'new': replaces any other boot, or 'again': leaves a later boot alone
-- Returns OK; FENCED: a later boot is registered
local Time = require 'lib.time'

local until_, text = Time.now + tonumber(ARGV[3]), ARGV[5]

local function boot_of(text)
  local read, info = pcall(cjson.decode, text)
  return read and type(info) == 'table' and info.boot
end

local there = redis.call('HGET', KEYS[9], by)
local boot = there and boot_of(there)
if ARGV[6] == 'again' and boot and boot ~= ARGV[4] then
  return 'FENCED'
end

local changed = there ~= text or not redis.call('ZSCORE', KEYS[8], by)
for _, member in ipairs(redis.call('ZRANGEBYSCORE', KEYS[8], '-inf', Time.now, 'LIMIT', 0, 200)) do
  redis.call('ZREM', KEYS[8], member)
  redis.call('HDEL', KEYS[9], member)
  changed = true
end
redis.call('ZADD', KEYS[8], until_, by)
redis.call('HSET', KEYS[9], by, text)
if changed then
  redis.call('PUBLISH', KEYS[10], by)
end
return 'OK'
