-- due: returns the schedules that the leader has to check now.
-- If a run waits for the previous one, which has not ended, its schedule is checked again later: after 100 ms at first,
-- then less and less often, but at least every 2 s. With the overlap policy "replace" it is returned each time, because
-- the leader has to repeat its request to end the previous run.
-- KEYS    8 schedules:next  9 the prefix of schedules  10 the prefix of tasks' hashes  11 the prefix of workflows
--         The script finds out which schedules are due, so it builds their keys and those of their runs.
-- ARGV    3 the most schedules to return
-- Returns {now, when the next schedule has to be checked (both in ms; '' if there is none),
--         then per schedule {id, revision, next, last, waiting, '' or a revision for `stage5.revision_of`, '1' if it is
--         trusted, who wrote it}}
local Agents = require 'lib.agents'
local RunState = require 'lib.run_state'
local Time = require 'lib.time'
local Turns = require 'stage5.turns'

if Agents.on_hold() then
  return { tostring(Time.now), '' }
end
local found = {}

-- Returns whether one of these runs has not ended.
local function goes_on(runs)
  for run in string.gmatch(runs or '', '%S+') do
    if RunState.run_goes_on(KEYS[10], KEYS[11], run) then
      return true
    end
  end
end

for _, id in ipairs(Turns.due_in_turns(KEYS[8], Time.now, tonumber(ARGV[3]))) do
  local schedule = KEYS[9] .. id
  local known = { fields(schedule, 'revision', 'next', 'last', 'waiting', 'runs', 'overlap', 'looksAt', 'waitsSince',
    'replacing', 'calendarRevision', 'trusted', 'digest', 'writtenBy') }
  local looks_at = tonumber(known[7])
  if not known[1] then
    redis.call('ZREM', KEYS[8], id)
  elseif (known[4] or '') ~= '' and known[6] ~= 'allow' and known[9] ~= '1'
    and not (looks_at and looks_at <= Time.now) and goes_on(known[5]) then
    local again = Time.now + math.min(2000, math.max(100, (Time.now - (tonumber(known[8]) or Time.now)) / 20))
    redis.call('ZADD', KEYS[8], math.min(again, looks_at or again), id)
  else
    found[#found + 1] = { id, known[1], known[2] or '', known[3] or '', known[4] or '', known[10] or '',
      known[11] and known[11] == known[12] and '1' or '', known[13] or '' }
  end
end
local first = redis.call('ZRANGE', KEYS[8], 0, 0, 'WITHSCORES')
return { tostring(Time.now), first[2] or '', unpack(found) }
