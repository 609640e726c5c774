-- Schedules with a calendar, a job, an approval or `lateAfter` (stage5_ops/automation). `new` is from lib/schedules.lua.
-- It has its `calendar` or '', the `calendar_revision` with which its times were computed, and '1' in `admin` if an admin
-- stores it. `by_owner` is true if the job that owns the schedule writes it.
local Borders = require 'stage5_ops.automation.projects.scripts.borders'
local History = require 'lib.history'
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Status = require 'lib.status'
local Time = require 'lib.time'
local WorkChanges = require 'stage5_ops.automation.open_work.scripts.changes'
local Workflows = require 'lib.workflows'

-- Removes a schedule from those that use a calendar, if it has one.
local function leave_calendar(calendar, id)
  if calendar then
    redis.call('SREM', space .. 'calendar:' .. calendar .. ':schedules', id)
  end
end

-- Returns FENCED if a job owns the schedule and somebody else changes more than `paused`, STALE_STATE if its calendar
-- was changed or deleted, else nil.
local function refuse_schedule(new)
  local digest, owned = hmget(new.key, 'digest', 'ownedByJob')
  if owned and not new.by_owner and (digest ~= new.digest or new.source ~= '') then
    return 'FENCED'
  elseif new.calendar ~= '' and hmget(space .. 'calendar:' .. new.calendar, 'revision') ~= new.calendar_revision then
    return 'STALE_STATE'
  end
end

-- Called before a job or schedule is stored, even unchanged. It is trusted while its field `trusted` equals its digest.
local function note_trust(key, old_digest, digest, admin)
  if admin == '1' or old_digest ~= digest then
    redis.call('HSET', key, 'trusted', admin == '1' and digest or '')
  end
end

-- Called before a schedule is created or changed.
local function on_write_schedule(new)
  local schedule, id, spec, calendar = new.key, new.id, new.spec, new.calendar
  local digest, old_calendar = hmget(schedule, 'digest', 'calendar')
  ProjectLists.index_name(id, true)
  leave_calendar(old_calendar, id)
  if calendar ~= '' then
    redis.call('HSET', schedule, 'calendar', calendar, 'calendarRevision', new.calendar_revision)
    redis.call('SADD', space .. 'calendar:' .. calendar .. ':schedules', id)
  elseif old_calendar then
    redis.call('HDEL', schedule, 'calendar', 'calendarRevision')
  end
  if digest ~= new.digest and not new.by_owner then
    -- Unlike updatedBy, a pause does not change it. This person can't approve the runs (approvals.lua).
    redis.call('HSET', schedule, 'writtenBy', by)
  end
  if not new.by_owner then
    WorkChanges.note_schedule(id, hmget(schedule, 'spec'), spec)
    RunOrder.follow_schedule(id, hmget(schedule, 'spec'), spec, new.overlap)
  end
  if string.find(spec, '"lateAfter"', 1, true)
    or string.find(spec, '"job"', 1, true) and redis.call('SISMEMBER', space .. 'features:used', 'lateAfter') == 1 then
    -- A task-manager finds out whether and when its runs can be late.
    redis.call('ZADD', space .. 'late:watched', Time.now_text, 'schedule:' .. id)
  end
end

-- Called before a schedule is deleted. Returns false if a job owns it, which keeps it from being deleted.
local function release_schedule(schedule, id)
  local owned, calendar = hmget(schedule, 'ownedByJob', 'calendar')
  leave_calendar(not owned and calendar, id)
  ProjectLists.index_name(id, hmget(space .. 'job:' .. id, 'revision'))
  if not owned then
    WorkChanges.note_schedule(id, (hmget(schedule, 'spec')))
    RunOrder.follow_schedule(id, (hmget(schedule, 'spec')))
    Pauses.leave_all(Pauses.schedule_member(id))
  end
  Pauses.forget(id, 'job')
  return not owned
end

-- Adds the caller to `askedBy`: the people whose runs wait in this schedule. They can't approve its runs (approvals.lua).
local function note_asker(stored)
  if not string.find(stored.askedBy or '', History.author.json, 1, true) then
    local people = decoded(stored.askedBy)
    people[#people + 1] = by
    stored.askedBy = cjson.encode(people)
    redis.call('HSET', stored.key, 'askedBy', stored.askedBy)
  end
end

-- Forgets the askers when none of their times waits any more. Only those have '.' or '*'.
local function forget_askers(schedule)
  if not string.find(table.concat(schedule.waiting), '[.*]') then
    redis.call('HDEL', schedule.key, 'askedBy')
  end
end

-- Returns whether a run has a task that has started, or has started items or a child run, and has not ended.
local function is_at_work(run)
  local ids = { run }
  for name in string.gmatch(Workflows.step_names(space .. 'workflow:' .. run), '%S+') do
    ids[#ids + 1] = run .. '.' .. name
  end
  for _, id in ipairs(ids) do
    local status, started, unresolved = hmget(space .. 'task:' .. id, 'status', 'startedAt', 'unresolved')
    if status and not Status.final[status] and ((started or '') ~= '' or unresolved == 'open') then
      return true
    end
  end
end

-- Returns whether the schedule's task has a limit whose key begins with `dts.schedule.`, and that has no free slot.
local function at_own_limit(schedule)
  local spec = decoded(hmget(schedule.key, 'spec'))
  local task = type(spec.job) == 'string' and decoded(hmget(space .. 'job:' .. spec.job, 'spec')).task or spec.task
  for key, most in pairs(type(task) == 'table' and task.limits or {}) do
    if string.find(key, '^dts%.schedule%.')
      and redis.call('SCARD', space .. 'limit:' .. Borders.limit_of_schedule(schedule.id, key)) >= most then
      return true
    end
  end
end

-- Called when a time is due, with the schedule as fire.lua has it. The field `replaced` exists while each run is replaced
-- by the next, and counts those that were at work. The search for problems reads it.
local function count_replaced(schedule, how)
  if schedule.replacing == '1' then
    return
  elseif not schedule.runs[1] then
    redis.call('HDEL', schedule.key, 'replaced')
  elseif how == 'due' then
    redis.call('HINCRBY', schedule.key, 'replaced', is_at_work(schedule.runs[1]) and 1 or 0)
  end
end

return {
  leave_calendar = leave_calendar, refuse_schedule = refuse_schedule, note_trust = note_trust,
  on_write_schedule = on_write_schedule, release_schedule = release_schedule, note_asker = note_asker,
  forget_askers = forget_askers, at_own_limit = at_own_limit, count_replaced = count_replaced,
}
