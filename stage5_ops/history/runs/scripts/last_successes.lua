-- last_successes: finds the jobs that are clearly healthy, so that few have to be read in full. Writes nothing.
-- Returns JSON, per job: the score (ms) of its newest run, which succeeded; 0: Redis has no run; false: it may be failing
local Shared = require 'stage5_ops.history.runs.scripts.shared'

-- The ids are separated by spaces.
local job_ids = ARGV[3]

local function last_success(id)
  local job = space .. 'job:' .. id
  local trouble, missed = Shared.schedule_state(id)
  local moved, purged = hmget(job, 'movedRuns', 'purgedStatus')
  if trouble ~= '' or missed or moved then
    return false
  end
  local name = redis.call('ZREVRANGE', job .. ':runs', '0', '0')[1]
  if not name then
    return purged ~= 'FAILED' and 0
  end
  return Shared.succeeded(name) and tonumber(redis.call('ZSCORE', job .. ':runs', name)) or false
end

local found = {}
for id in string.gmatch(job_ids, '%S+') do
  found[#found + 1] = last_success(id)
end
return cjson.encode(found)
