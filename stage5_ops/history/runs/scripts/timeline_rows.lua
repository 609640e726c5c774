-- timeline_rows: returns the jobs and schedules that ran since one time or run before another. Writes nothing.
-- Returns JSON: a list of {job or '', schedule or ''}. A job can occur several times.
local Time = require 'lib.time'

local since_ms, before_ms = unpack(ARGV, 3, 4)
-- Optional: the ids to choose from.
local schedules, jobs = ARGV[5] and cjson.decode(ARGV[5]), ARGV[6] and cjson.decode(ARGV[6])

local since, before, found = Time.iso(tonumber(since_ms)), Time.iso(tonumber(before_ms)), {}
local planned = {}
for _, id in ipairs(schedules or redis.call('ZRANGE', space .. 'schedules:next', 0, -1)) do
  local key = space .. 'schedule:' .. id
  local following, owned = hmget(key, 'next', 'ownedByJob')
  local active = (following or '') ~= '' and following < before
  -- Changes of the schedule can follow its last run.
  for _, text in ipairs(not (active or owned) and redis.call('LRANGE', key .. ':history', -10, -1) or {}) do
    active = active or (string.match(text, '^{"at":"([^"]*)","outcome":"fired"') or '') >= since
  end
  if active and owned then
    found[#found + 1], planned[id] = { id, id }, true
  elseif active then
    local _, spec = pcall(cjson.decode, hmget(key, 'spec'))
    found[#found + 1] = { type(spec) == 'table' and type(spec.job) == 'string' and spec.job or '', id }
  end
end
for _, id in ipairs(jobs or redis.call('SMEMBERS', space .. 'jobs:all')) do
  if not planned[id] and redis.call('ZCOUNT', space .. 'job:' .. id .. ':runs', since_ms, '+inf') > 0 then
    found[#found + 1] = { id, '' }
  end
end
return cjson.encode(found)
