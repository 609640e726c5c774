-- What put_job and delete_job have in common.
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local JobSchedules = require 'stage5_ops.automation.jobs.scripts.job_schedules'
local Leaders = require 'stage5_ops.automation.jobs.scripts.leaders'
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local WorkChanges = require 'stage5_ops.automation.open_work.scripts.changes'

local function drop_failed_starts(id)
  for _, member in ipairs(redis.call('HKEYS', space .. 'after:troubles')) do
    if string.match(member, '^%S+') == id then
      Followers.drop_due_follower(member)
    end
  end
end

-- Called when the summary of a job changes. If it stops following a job, its starts that have failed are dropped.
local function index_follower(id, old_summary, new_summary)
  local new = Leaders.leaders_in(new_summary)
  for leader in pairs(Leaders.leaders_in(old_summary)) do
    if not new[leader] then
      redis.call('SREM', space .. 'job:' .. leader .. ':followers', id)
      drop_failed_starts(id)
    end
  end
  for leader in pairs(new) do
    redis.call('SADD', space .. 'job:' .. leader .. ':followers', id)
  end
end

-- Deletes a schedule if its job owns it. `schedule` has its keys (lib/schedules.lua).
local function drop_own_schedule(schedule, id)
  local owned, calendar = hmget(schedule.key, 'ownedByJob', 'calendar')
  if owned then
    JobSchedules.leave_calendar(calendar, id)
    Pauses.leave_all(Pauses.schedule_member(id))
    redis.call('UNLINK', schedule.key, schedule.history)
    redis.call('ZREM', schedule.index, id)
  end
end

-- Deletes a job, if it exists, with its revisions and its own schedule.
local function delete_job(id)
  local job, schedule = space .. 'job:' .. id, space .. 'schedule:' .. id
  local revision, summary = hmget(job, 'revision', 'summary')
  if not revision then
    return
  end
  redis.call('HSET', space .. 'jobs:deleted', id, revision)
  -- No description can match, because JSON escapes its quotes.
  local keep = string.match(summary or '', '"keep": ?(%d[%d.e+]*)')
  if keep then
    redis.call('HSET', space .. 'jobs:keep', id, keep)
  else
    redis.call('HDEL', space .. 'jobs:keep', id)
  end
  local last = decoded(summary)
  if last.approval then
    redis.call('HSET', space .. 'jobs:approvals', id,
      cjson.encode({ revision = tonumber(revision), approval = last.approval, freeSteps = last.freeSteps }))
  end
  index_follower(id, summary)
  redis.call('UNLINK', job, job .. ':revisions')
  redis.call('SREM', space .. 'jobs:all', id)
  drop_own_schedule({ key = schedule, history = schedule .. ':history', index = space .. 'schedules:next' }, id)
  WorkChanges.note_definition(id)
  Pauses.forget(id, 'schedule')
  ProjectLists.index_name(id, hmget(schedule, 'revision'))
end

return { index_follower = index_follower, drop_own_schedule = drop_own_schedule, delete_job = delete_job }
