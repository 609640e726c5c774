-- swap_secret: stores, changes or removes a secret, if it is still as the caller read it.
-- KEYS    8 secrets  9 secrets:used  10 secrets:key
-- ARGV    3 its name  4 its record as read; '': none  5 its new record; '': remove it
--         6 the id of the key with which the caller has encrypted it; '': the value is unchanged  7 the most secrets
-- Returns OK; CONFLICT: the secret or the current key has changed; FULL: its project has too many secrets
local Borders = require 'stage5.borders'

local name, stored = ARGV[3], redis.call('HGET', KEYS[8], ARGV[3]) or ''

local function count_beside()
  local own, count = Borders.project_by_prefix(name), 0
  for _, other in ipairs(redis.call('HKEYS', KEYS[8])) do
    count = count + (Borders.project_by_prefix(other) == own and 1 or 0)
  end
  return count
end

-- Without the second check, a slow call could store a value under the old key after a rotation has ended.
if stored ~= ARGV[4] or ARGV[6] ~= '' and redis.call('HGET', KEYS[10], 'current') ~= ARGV[6] then
  return 'CONFLICT'
elseif stored == '' and redis.call('HLEN', KEYS[8]) >= tonumber(ARGV[7]) and count_beside() >= tonumber(ARGV[7]) then
  return 'FULL'
end
if stored == '' or ARGV[5] == '' then
  redis.call('HDEL', KEYS[9], name)
end
if ARGV[5] == '' then
  redis.call('HDEL', KEYS[8], name)
else
  redis.call('HSET', KEYS[8], name, ARGV[5])
end
return 'OK'
