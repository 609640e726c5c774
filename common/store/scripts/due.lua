-- due: returns the schedules that the leader has to check now.
-- If a run waits for the previous one, which has not ended, its schedule is checked again later: after 100 ms at first,
-- then less and less often, but at least every 2 s. With the overlap policy "replace" it is returned each time, because
-- the leader has to repeat its request to end the previous run.
-- The script finds out which schedules are due, so it builds their keys and those of their runs.
-- Returns {now, when the next schedule has to be checked (both in ms; '' if there is none),
--         then per schedule {id, revision, next, last, waiting, the values of `Hooks.read.schedule`}}
local Agents = require 'lib.agents'
local Hooks = require 'hooks'
local RunState = require 'lib.run_state'
local Status = require 'lib.status'
local Time = require 'lib.time'

local schedules, schedule_prefix, task_prefix, workflow_prefix = unpack(KEYS, 8, 11)
local limit = tonumber(ARGV[3])
local FIELDS = { 'revision', 'next', 'last', 'waiting', 'runs', 'overlap', 'looksAt', 'waitsSince', 'replacing',
  unpack(Hooks.fields.due) }

if Agents.on_hold() then
  return { tostring(Time.now), '' }
end
local found = {}

-- Returns whether one of these runs has not ended.
local function goes_on(runs)
  for run in string.gmatch(runs or '', '%S+') do
    if RunState.run_goes_on(task_prefix, workflow_prefix, run) then
      return true
    end
  end
end

for _, id in ipairs(Hooks.turn.schedules(schedules, limit)) do
  local schedule = Status.read(id, schedule_prefix .. id, nil, FIELDS)
  local looks_at = tonumber(schedule.looksAt)
  if not schedule.revision then
    redis.call('ZREM', schedules, id)
  elseif (schedule.waiting or '') ~= '' and schedule.overlap ~= 'allow' and schedule.replacing ~= '1'
    and not (looks_at and looks_at <= Time.now) and goes_on(schedule.runs) then
    local again = Time.now + math.min(2000, math.max(100, (Time.now - (tonumber(schedule.waitsSince) or Time.now)) / 20))
    redis.call('ZADD', schedules, math.min(again, looks_at or again), id)
  else
    found[#found + 1] = { id, schedule.revision, schedule.next or '', schedule.last or '', schedule.waiting or '',
      Hooks.read.schedule(schedule) }
  end
end
local _, next_check = unpack(redis.call('ZRANGE', schedules, 0, 0, 'WITHSCORES'))
return { tostring(Time.now), next_check or '', unpack(found) }
