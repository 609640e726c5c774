-- wanted: returns tasks whose results have to come back from the archive, because others wait for them.
-- It forgets those that nobody waits for any more.
-- Returns their ids
local Retention = require 'lib.retention'

local wanted, most = KEYS[8], ARGV[3]

local ids = {}
for _, id in ipairs(redis.call('HRANDFIELD', wanted, most)) do
  if Retention.awaited(space .. 'task:' .. id) then
    ids[#ids + 1] = id
  else
    redis.call('HDEL', wanted, id)
  end
end
return ids
