-- timeline_rows: returns the jobs and schedules that ran since one time or run before another. Writes nothing.
-- ARGV    3 and 4 these times (ms)  5 and 6 optional: the schedules and the jobs to choose from, as JSON
-- Returns JSON: a list of {job or '', schedule or ''}. A job can occur several times.
local Time = require 'lib.time'

local since, before, found = Time.iso(tonumber(ARGV[3])), Time.iso(tonumber(ARGV[4])), {}
local planned = {}
for _, id in ipairs(ARGV[5] and cjson.decode(ARGV[5]) or redis.call('ZRANGE', space .. 'schedules:next', 0, -1)) do
  local key = space .. 'schedule:' .. id
  local following, owned = fields(key, 'next', 'ownedByJob')
  local active = (following or '') ~= '' and following < before
  -- Changes of the schedule can follow its last run.
  for _, text in ipairs(not (active or owned) and redis.call('LRANGE', key .. ':history', -10, -1) or {}) do
    active = active or (string.match(text, '^{"at":"([^"]*)","outcome":"fired"') or '') >= since
  end
  if active and owned then
    found[#found + 1], planned[id] = { id, id }, true
  elseif active then
    local _, spec = pcall(cjson.decode, fields(key, 'spec'))
    found[#found + 1] = { type(spec) == 'table' and type(spec.job) == 'string' and spec.job or '', id }
  end
end
for _, id in ipairs(ARGV[6] and cjson.decode(ARGV[6]) or redis.call('SMEMBERS', space .. 'jobs:all')) do
  if not planned[id] and redis.call('ZCOUNT', space .. 'job:' .. id .. ':runs', ARGV[3], '+inf') > 0 then
    found[#found + 1] = { id, '' }
  end
end
return cjson.encode(found)
