-- Finds the pauses of a member (stage5_ops/automation/pauses). That is a job, a schedule without a job, or with the
-- name `schedule:<id>`, one schedule alone.
-- A period has the `id` of its pause, `starts`, and optionally `ends` (ms). It is kept after its end, because a scheduler
-- that was away decides later about the times in it. `at_once` and `resumed` mark a start and an end that hold even if
-- the clock goes back.
local Time = require 'lib.time'

local function periods_of(job)
  return decoded(hmget(space .. 'pauses:periods', job))
end

local function schedule_member(id)
  return 'schedule:' .. id
end

-- Returns the periods that stop a schedule of this job. Those of the schedule alone have `alone`.
local function periods_of_schedule(job, id)
  local periods = periods_of(job)
  for _, period in ipairs(periods_of(schedule_member(id))) do
    period.alone = true
    periods[#periods + 1] = period
  end
  return periods
end

-- Returns whether a member exists. The name of a schedule alone is also its key.
local function exists(member)
  if string.find(member, '^schedule:') then
    return redis.call('EXISTS', space .. member) == 1
  end
  return redis.call('EXISTS', space .. 'job:' .. member, space .. 'schedule:' .. member) > 0
end

local function covers(period, at)
  return period.starts <= at and at < (period.ends or math.huge)
end

local function has_ended(period)
  return period.resumed or (period.ends or math.huge) <= Time.now
end

-- Returns the period that is in force now, if any. Of several, it is the one that began last.
local function in_force(periods)
  local found
  for _, period in ipairs(periods) do
    local has_begun = period.at_once or period.starts <= Time.now
    if has_begun and not has_ended(period) and (not found or period.starts > found.starts) then
      found = period
    end
  end
  return found
end

local function is_paused(job)
  return in_force(periods_of(job)) ~= nil
end

-- Returns the period that keeps work from starting now, if that work was due at the time `at` (ms).
local function stopping(periods, at)
  for _, period in ipairs(periods) do
    if covers(period, at) then
      return period
    end
  end
  return in_force(periods)
end

-- Returns whether a pause refuses this new run of a job: a follower, or the run of a webhook. A repair asks itself.
local function refuses(run)
  local by_webhook = not run.parent and string.find(run.jobStartedBy or '', '/hook:[^/]*$')
  return (run.follows and not run.repair or by_webhook) and is_paused(run.job)
end

-- Stores the periods of a member. A schedule also gets their last end as `pausedUntil` (ms, or 'inf'), so that those who
-- show it need not read the pauses.
local function store_periods(member, periods)
  redis.call('HSET', space .. 'pauses:periods', member, cjson.encode(periods))
  if not string.find(member, '^schedule:') then
    return
  end
  local last_end = 0
  for _, period in ipairs(periods) do
    last_end = has_ended(period) and last_end or math.max(last_end, period.ends or math.huge)
  end
  redis.call('HSET', space .. member, 'pausedUntil', last_end == math.huge and 'inf' or string.format('%.0f', last_end))
end

-- Takes a job out of a pause's record, and deletes the record with its last job.
local function leave(job, pause_id)
  redis.call('SREM', space .. 'pause:' .. pause_id, job)
  if redis.call('EXISTS', space .. 'pause:' .. pause_id) == 0 then
    redis.call('HDEL', space .. 'pauses:all', pause_id)
  end
end

local function leave_all(member)
  for _, period in ipairs(periods_of(member)) do
    leave(member, period.id)
  end
  redis.call('HDEL', space .. 'pauses:periods', member)
end

-- Called when a job or schedule is deleted. Its pauses stay if one of the `other_kind` has the same id.
local function forget(job, other_kind)
  if redis.call('EXISTS', space .. other_kind .. ':' .. job) == 0 then
    leave_all(job)
  end
end

return {
  periods_of = periods_of, has_ended = has_ended, in_force = in_force, is_paused = is_paused, stopping = stopping,
  refuses = refuses, leave = leave, leave_all = leave_all, forget = forget, schedule_member = schedule_member,
  exists = exists, store_periods = store_periods, periods_of_schedule = periods_of_schedule,
}
