-- separate_schedules: returns the schedules that are not part of a job. Writes nothing.
-- Returns JSON: their ids

-- Optional: the ids to choose from.
local schedules = ARGV[3] and cjson.decode(ARGV[3])

local found = {}
for _, id in ipairs(schedules or redis.call('ZRANGE', space .. 'schedules:next', 0, -1)) do
  if not hmget(space .. 'schedule:' .. id, 'ownedByJob') then
    found[#found + 1] = id
  end
end
return cjson.encode(found)
