-- separate_schedules: returns the schedules that are not part of a job. Writes nothing.
-- ARGV    3 optional: the ids to choose from, as JSON
-- Returns JSON: their ids
local found = {}
for _, id in ipairs(ARGV[3] and cjson.decode(ARGV[3]) or redis.call('ZRANGE', space .. 'schedules:next', 0, -1)) do
  if not fields(space .. 'schedule:' .. id, 'ownedByJob') then
    found[#found + 1] = id
  end
end
return cjson.encode(found)
