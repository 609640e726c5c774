-- renew: begins the grace time of bundles again, and can give them another owner (see ownership.py).
-- KEYS    8 stored  9 used  10 trash  11 lost  12 owners
-- ARGV    3 the new owner, or ''  4 owners, of which each bundle must have one; '' for any  5... ids of bundles
-- Returns the ids of those that are not stored, or have none of these owners
local Time = require 'lib.time'

local function has_any(owners, wanted)
  for owner in string.gmatch(wanted, '%S+') do
    if string.find(' ' .. owners .. ' ', ' ' .. owner .. ' ', 1, true) then
      return true
    end
  end
  return wanted == ''
end

local new = ARGV[3] == '*' and redis.call('EXISTS', space .. 'projects:all') == 0 and 'default' or ARGV[3]
local unknown = {}
for at = 5, #ARGV do
  local owners = redis.call('HGET', KEYS[12], ARGV[at]) or 'default'
  if redis.call('HEXISTS', KEYS[8], ARGV[at]) == 1 and has_any(owners, ARGV[4]) then
    redis.call('ZADD', KEYS[9], Time.now_text, ARGV[at])
    if not has_any(owners, new) then
      redis.call('HSET', KEYS[12], ARGV[at], owners .. ' ' .. new)
    end
  else
    unknown[#unknown + 1] = ARGV[at]
  end
end
return unknown
