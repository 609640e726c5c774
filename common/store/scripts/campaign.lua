-- campaign: a candidate takes a free office, or extends its own term, for a limited time.
-- KEYS    8 the office
-- ARGV    3 for how many ms  4 the candidate's token, which is new for each candidacy
-- Returns the epoch; 0 if somebody else holds the office
local Time = require 'lib.time'

local last = redis.call('HMGET', KEYS[8], 'token', 'epoch', 'until')
local held, ours = (tonumber(last[3]) or 0) > Time.now, last[1] == ARGV[4]
if held and not ours then
  return '0'
end

-- Larger than all earlier epochs, even if Redis lost the last one.
local epoch = last[2]
if not held then
  local micros = tonumber(Time.clock[1]) * 1000000 + tonumber(Time.clock[2])
  epoch = string.format('%.0f', math.max((tonumber(last[2]) or 0) + 1, micros))
end
redis.call('HSET', KEYS[8], 'candidate', by, 'token', ARGV[4], 'epoch', epoch, 'until', Time.now + tonumber(ARGV[3]))
return epoch
