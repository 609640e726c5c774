-- release_limit: frees slots of a limit that are held by tasks which no agent has. The next waiting tasks become
-- ready.
-- Returns how many slots were freed.
local Limits = require 'lib.limits'
local Status = require 'lib.status'

local limit = KEYS[8]
local count = #ARGV - 2
local function request(n)
  local key, id = KEYS[8 + n], ARGV[2 + n]
  return key, id
end

local freed = 0
for n = 1, count do
  local key, id = request(n)
  local status = hmget(key, 'status')
  if not status or Status.final[status] or status == 'PENDING' then
    freed = freed + redis.call('SREM', limit, id)
  end
end
for _ = 1, freed do
  Limits.wake_next(limit)
end
return freed
