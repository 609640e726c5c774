-- wanted: returns tasks whose results have to come back from the archive, because others wait for them.
-- It forgets those that nobody waits for any more.
-- KEYS    8 archive:wanted
-- ARGV    3 the most tasks
-- Returns their ids
local Retention = require 'lib.retention'

local ids = {}
for _, id in ipairs(redis.call('HRANDFIELD', KEYS[8], ARGV[3])) do
  if Retention.awaited(space .. 'task:' .. id) then
    ids[#ids + 1] = id
  else
    redis.call('HDEL', KEYS[8], id)
  end
end
return ids
