-- Finds the times of a schedule that a pause leaves out. `schedule` and `time` are as in fire.lua.
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Time = require 'lib.time'

local JOB_WAS_PAUSED = ',"reason":"the job was paused","reasonId":["run.paused"]'
local SCHEDULE_WAS_PAUSED = ',"reason":"the schedule was paused","reasonId":["run.paused-alone"]'

-- Returns the `id` and `kind` under which a schedule is paused: those of its job, or else its own.
local function owner_of(schedule)
  if not schedule.owner then
    local job = decoded(hmget(schedule.key, 'spec')).job
    schedule.owner = type(job) == 'string' and { id = job, kind = 'job' } or { id = schedule.id, kind = 'schedule' }
  end
  return schedule.owner
end

local function periods_of(schedule)
  schedule.periods = schedule.periods or Pauses.periods_of_schedule(owner_of(schedule).id, schedule.id)
  return schedule.periods
end

-- Returns the periods as text for the leader, like `1000-2000 5000-` (ms).
local function periods_text(schedule)
  local texts = {}
  for i, period in ipairs(periods_of(schedule)) do
    texts[i] = string.format(period.ends and '%.0f-%.0f' or '%.0f-', period.starts, period.ends)
  end
  return table.concat(texts, ' ')
end

local function as_written(time)
  return (string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*$', '%1-%2-%3T%4:%5:%6Z'))
end

-- Returns the JSON members for the times of a history entry. Those that are due in one pause share an entry, or a job
-- that is due each minute would lose its last runs from the history.
local function join_last_entry(schedule, written, pause_id)
  local last = decoded(redis.call('LINDEX', schedule.history, -1))
  if last.pauseId ~= pause_id or (last['until'] or last.time) >= written then
    return string.format('"time":"%s","pauseId":"%s"', written, pause_id)
  end
  redis.call('RPOP', schedule.history)
  local count = (last.count or 1) + 1
  return string.format('"time":"%s","until":"%s","count":%d,"pauseId":"%s"', last.time, written, count, pause_id)
end

-- Each time that a pause leaves out passes here once. One that has waited gets an entry of its own.
local function leave_out(schedule, time, period, has_waited)
  local written = as_written(time)
  local members = has_waited and '"time":"' .. written .. '"' or join_last_entry(schedule, written, period.id)
  if string.match(time, 'Z$') then
    -- The metric of all schedules does not count it, because an alert watches that.
    redis.call('HINCRBY', schedule.key, 'skipped', 1)
  else
    members = members .. (string.match(time, '%*$') and ',"backfill":true' or ',"manual":true')
  end
  local reason = period.alone and SCHEDULE_WAS_PAUSED or JOB_WAS_PAUSED
  redis.call('RPUSH', schedule.history, '{"at":"' .. Time.stamp .. '","outcome":"skipped",' .. members .. reason .. '}')
end

-- Returns whether a time that is due goes on. What a person asks for during a pause does.
local function pass(schedule, time)
  local at = Time.instant((string.gsub(as_written(time), 'Z$', '.000Z')))
  local period = string.match(time, 'Z$') and Pauses.stopping(periods_of(schedule), at)
  if period then
    leave_out(schedule, time, period)
  end
  return not period
end

-- Leaves out the runs that waited when a pause began. The field `pausedSince` shows that this was done.
local function drop_waiting(schedule)
  local period = Pauses.in_force(periods_of(schedule))
  if period and period.starts ~= tonumber(hmget(schedule.key, 'pausedSince') or '') then
    redis.call('HSET', schedule.key, 'pausedSince', string.format('%.0f', period.starts))
    for _, time in ipairs(schedule.waiting) do
      leave_out(schedule, time, period, true)
    end
    schedule.waiting = {}
    schedule.replacing = ''
  end
end

return { periods_text = periods_text, pass = pass, drop_waiting = drop_waiting }
