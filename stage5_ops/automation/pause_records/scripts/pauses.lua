-- Finds the pauses of a job, or of a schedule without a job (stage5_ops/automation/pauses).
-- A period has the `id` of its pause, `starts`, and optionally `ends` (ms). It is kept after its end, because a scheduler
-- that was away decides later about the times in it. `at_once` and `resumed` mark a start and an end that hold even if
-- the clock goes back.
local Time = require 'lib.time'

local function periods_of(job)
  return decoded(hmget(space .. 'pauses:periods', job))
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

-- Returns whether a pause refuses this new run of a job: a follower, or the run of a webhook.
local function refuses(run)
  local by_webhook = not run.parent and string.find(run.jobStartedBy or '', '/hook:[^/]*$')
  return (run.follows or by_webhook) and is_paused(run.job)
end

-- Takes a job out of a pause's record, and deletes the record with its last job.
local function leave(job, pause_id)
  redis.call('SREM', space .. 'pause:' .. pause_id, job)
  if redis.call('EXISTS', space .. 'pause:' .. pause_id) == 0 then
    redis.call('HDEL', space .. 'pauses:all', pause_id)
  end
end

-- Called when a job or schedule is deleted. Its pauses stay if one of the `other_kind` has the same id.
local function forget(job, other_kind)
  if redis.call('EXISTS', space .. other_kind .. ':' .. job) == 0 then
    for _, period in ipairs(periods_of(job)) do
      leave(job, period.id)
    end
    redis.call('HDEL', space .. 'pauses:periods', job)
  end
end

return {
  periods_of = periods_of, has_ended = has_ended, in_force = in_force, is_paused = is_paused, stopping = stopping,
  refuses = refuses, leave = leave, forget = forget,
}
