-- swap_secret: stores, changes or removes a secret, if it is still as the caller read it.
-- Returns OK; CONFLICT: the secret or the current key has changed; FULL: its project has too many secrets
local Borders = require 'stage5_ops.automation.projects.scripts.borders'

-- `seen` is its record as read, and `wanted` the new one; '' for none. The caller has encrypted it with `key_id`, which
-- is '' if the value is unchanged.
local secrets, last_used, key_ids = unpack(KEYS, 8, 10)
local name, seen, wanted, key_id, most = unpack(ARGV, 3, 7)

local function count_beside()
  local own, count = Borders.project_by_prefix(name), 0
  for _, other in ipairs(redis.call('HKEYS', secrets)) do
    count = count + (Borders.project_by_prefix(other) == own and 1 or 0)
  end
  return count
end

local stored = redis.call('HGET', secrets, name) or ''
-- Without the second check, a slow call could store a value under the old key after a rotation has ended.
if stored ~= seen or key_id ~= '' and redis.call('HGET', key_ids, 'current') ~= key_id then
  return 'CONFLICT'
elseif stored == '' and redis.call('HLEN', secrets) >= tonumber(most) and count_beside() >= tonumber(most) then
  return 'FULL'
end
if stored == '' or wanted == '' then
  redis.call('HDEL', last_used, name)
end
if wanted == '' then
  redis.call('HDEL', secrets, name)
else
  redis.call('HSET', secrets, name, wanted)
end
return 'OK'
