-- renew: begins the grace time of bundles again.
-- KEYS    8 stored  9 used  10 trash  11 lost
-- ARGV    3... ids of bundles
-- Returns the ids of those that are not stored
local unknown = {}
for at = 3, #ARGV do
  if redis.call('HEXISTS', KEYS[8], ARGV[at]) == 1 then
    redis.call('ZADD', KEYS[9], now_text, ARGV[at])
  else
    unknown[#unknown + 1] = ARGV[at]
  end
end
return unknown
