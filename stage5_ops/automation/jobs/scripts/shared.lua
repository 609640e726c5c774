-- What put_job and delete_job have in common.
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local Gaps = require 'stage5_ops.automation.gaps.scripts.gaps'
local JobSchedules = require 'stage5_ops.automation.jobs.scripts.job_schedules'

-- Called when the summary of a job changes. If it stops following a job, its starts that have failed are dropped.
local function index_follower(id, old_summary, new_summary)
  local old, new = (decoded(old_summary).after or {}).job, (decoded(new_summary).after or {}).job
  if old and old ~= new then
    redis.call('SREM', space .. 'job:' .. old .. ':followers', id)
    for _, member in ipairs(redis.call('HKEYS', space .. 'after:troubles')) do
      if string.match(member, '^%S+') == id then
        Followers.drop_due_follower(member)
      end
    end
  end
  if new then
    redis.call('SADD', space .. 'job:' .. new .. ':followers', id)
  end
end

-- Deletes a schedule if its job owns it. `schedule` has its keys (lib/schedules.lua).
local function drop_own_schedule(schedule, id)
  local owned, calendar = hmget(schedule.key, 'ownedByJob', 'calendar')
  if owned then
    Gaps.close(id)
    JobSchedules.leave_calendar(calendar, id)
    redis.call('UNLINK', schedule.key, schedule.history)
    redis.call('ZREM', schedule.index, id)
  end
end

return { index_follower = index_follower, drop_own_schedule = drop_own_schedule }
