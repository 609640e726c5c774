-- put_pause: pauses all of the jobs or none, and deletes the records of pauses that have ended.
-- Returns {'OK', the record}; {'NOT_FOUND', job}; {'FULL', job}: it has too many pauses
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Time = require 'lib.time'

-- `jobs` are members, as in pauses.lua. The times are in ms, or '' for now and for no end.
local id, reason, jobs = ARGV[3], ARGV[4], cjson.decode(ARGV[5])
local starts, ends, most_pauses = tonumber(ARGV[6]), tonumber(ARGV[7]), tonumber(ARGV[8])

local KEPT_ENDED = 10
local records = space .. 'pauses:all'

-- Returns the periods that a job keeps, and how many of them have not ended.
local function kept_periods(job)
  local kept = {}
  local ended = {}
  for _, period in ipairs(Pauses.periods_of(job)) do
    table.insert(Pauses.has_ended(period) and ended or kept, period)
  end
  local unended = #kept
  table.sort(ended, function(a, b) return a.ends > b.ends end)
  for i = 1, math.min(#ended, KEPT_ENDED) do
    kept[#kept + 1] = ended[i]
  end
  return kept, unended
end

local periods = {}
for _, job in ipairs(jobs) do
  local kept, unended = kept_periods(job)
  if not Pauses.exists(job) then
    return { 'NOT_FOUND', job }
  elseif unended >= most_pauses then
    return { 'FULL', job }
  end
  periods[job] = kept
end

local period = { id = id, starts = math.max(starts or 0, Time.now), ends = ends }
period.at_once = period.starts == Time.now
for _, job in ipairs(jobs) do
  table.insert(periods[job], period)
  Pauses.store_periods(job, periods[job])
  redis.call('SADD', space .. 'pause:' .. id, job)
end
local record = cjson.encode({ period = period, reason = reason, by = by, at = Time.stamp })
redis.call('HSET', records, id, record)

for _, text in ipairs(redis.call('HVALS', records)) do
  local other = decoded(text).period
  if other and Pauses.has_ended(other) then
    redis.call('HDEL', records, other.id)
    redis.call('UNLINK', space .. 'pause:' .. other.id)
  end
end
return { 'OK', record }
