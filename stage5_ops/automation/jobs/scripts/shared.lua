-- Called when the summary of a job changes. If it stops following a job, its starts that have failed are dropped.
local Followers = require 'stage5.followers'
local JobSchedules = require 'stage5.job_schedules'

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

-- Deletes a schedule if its job owns it. Its keys begin at KEYS[k], as in schedule.lua.
local function drop_own_schedule(k, id)
  local owned, calendar = fields(KEYS[k + 2], 'ownedByJob', 'calendar')
  if owned then
    JobSchedules.leave_calendar(calendar, id)
    redis.call('UNLINK', KEYS[k + 2], KEYS[k + 3])
    redis.call('ZREM', KEYS[k], id)
  end
end

return { index_follower = index_follower, drop_own_schedule = drop_own_schedule }
