-- suspect_schedules: leaves out the jobs' own schedules that are clearly healthy, so that few have to be read in full.
-- Writes nothing. Returns JSON: the ids of the others
local Shared = require 'stage5_ops.history.runs.scripts.shared'

-- The ids are separated by spaces.
local schedule_ids = ARGV[3]

local SEARCHED = 3 -- entries of a history

local function has_succeeded(key, entry)
  local kind, run_id = string.match(entry, '"(%l+)Id":"(.-)"')
  local name = kind .. ':' .. run_id
  if Shared.succeeded(name) then
    return true
  end
  local purged, status = hmget(key, 'purgedRun', 'purgedStatus')
  return purged == run_id and status == 'SUCCESS' and redis.call('EXISTS', space .. name) == 0
end

-- Returns whether it belongs to a job, can start runs, and has no result yet or a newest run that succeeded.
local function is_healthy(key)
  local owned, trouble = hmget(key, 'ownedByJob', 'trouble')
  if not owned or (trouble or '') ~= '' then
    return false
  end
  local entries = redis.call('LRANGE', key .. ':history', -SEARCHED, -1)
  for at = #entries, 1, -1 do
    local outcome = string.match(entries[at], '"outcome":"(%l+)"')
    if outcome == 'fired' or outcome == 'missed' then
      return outcome == 'fired' and has_succeeded(key, entries[at])
    end
  end
  return #entries < SEARCHED
end

local found = {}
for id in string.gmatch(schedule_ids, '%S+') do
  if not is_healthy(space .. 'schedule:' .. id) then
    found[#found + 1] = id
  end
end
return cjson.encode(found)
