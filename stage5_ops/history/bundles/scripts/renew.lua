-- renew: restarts the grace period of bundles, and can give them another owner (see ownership.py).
-- Returns the ids of those that are not stored, or have none of the required owners
local Time = require 'lib.time'

local stored, used, owners = KEYS[8], KEYS[9], KEYS[12]
-- `new_owner` may be ''. Each bundle must have one of the owners in `only_of`, unless that is ''.
local new_owner, only_of = unpack(ARGV, 3, 4)
local bundles = {}
for at = 5, #ARGV do
  bundles[at - 4] = ARGV[at]
end

-- The grace period is a day. A write for each submission would cost each one a sync.
local PRECISION_MS = 1000

local function has_any(its_owners, wanted)
  for owner in string.gmatch(wanted, '%S+') do
    if string.find(' ' .. its_owners .. ' ', ' ' .. owner .. ' ', 1, true) then
      return true
    end
  end
  return wanted == ''
end

local new = new_owner == '*' and redis.call('EXISTS', space .. 'projects:all') == 0 and 'default' or new_owner
local unknown = {}
for _, bundle in ipairs(bundles) do
  local its_owners = redis.call('HGET', owners, bundle) or 'default'
  if redis.call('HEXISTS', stored, bundle) == 1 and has_any(its_owners, only_of) then
    local renewed = tonumber(redis.call('ZSCORE', used, bundle)) or 0
    if math.abs(Time.now - renewed) > PRECISION_MS then
      redis.call('ZADD', used, Time.now_text, bundle)
    end
    if not has_any(its_owners, new) then
      redis.call('HSET', owners, bundle, its_owners .. ' ' .. new)
    end
  else
    unknown[#unknown + 1] = bundle
  end
end
return unknown
