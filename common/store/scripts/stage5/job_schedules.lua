-- Schedules with a calendar, a job, an approval or `lateAfter` (stage5_ops/automation). The arguments of a schedule
-- begin at ARGV[at], as in schedule.lua. The last three are its calendar or '', the revision of that with which its
-- times were computed, and '1' if an admin stores it. `by_owner` is true if the job that owns the schedule writes it.
local History = require 'lib.history'
local ProjectLists = require 'stage5.project_lists'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

-- Removes a schedule from those that use a calendar, if it has one.
local function leave_calendar(calendar, id)
  if calendar then
    redis.call('SREM', space .. 'calendar:' .. calendar .. ':schedules', id)
  end
end

-- Returns FENCED if a job owns the schedule and somebody else changes more than `paused`, STALE_STATE if its calendar
-- was changed or deleted, else nil.
local function refuse_schedule(schedule, at, by_owner)
  local digest, owned = fields(schedule, 'digest', 'ownedByJob')
  local source, calendar, calendar_revision = unpack(ARGV, at + 9, at + 11)
  if owned and not by_owner and (digest ~= ARGV[at + 3] or source ~= '') then
    return 'FENCED'
  elseif calendar ~= '' and fields(space .. 'calendar:' .. calendar, 'revision') ~= calendar_revision then
    return 'STALE_STATE'
  end
end

-- Called before a job or schedule is stored, even unchanged. It is trusted while its field `trusted` equals its digest.
-- So a change by an earlier release, which leaves that field, ends the trust too.
local function note_trust(key, old_digest, digest, admin)
  if admin == '1' or old_digest ~= digest then
    redis.call('HSET', key, 'trusted', admin == '1' and digest or '')
  end
end

-- Called before a schedule is created or changed.
local function on_write_schedule(schedule, at, by_owner)
  local digest, old_calendar = fields(schedule, 'digest', 'calendar')
  local id, spec, calendar = ARGV[at], ARGV[at + 2], ARGV[at + 10]
  ProjectLists.index_name(id, true)
  leave_calendar(old_calendar, id)
  if calendar ~= '' then
    redis.call('HSET', schedule, 'calendar', calendar, 'calendarRevision', ARGV[at + 11])
    redis.call('SADD', space .. 'calendar:' .. calendar .. ':schedules', id)
  elseif old_calendar then
    redis.call('HDEL', schedule, 'calendar', 'calendarRevision')
  end
  if digest ~= ARGV[at + 3] and not by_owner then
    -- Unlike updatedBy, a pause does not change it. This person can't approve the runs (approvals.lua).
    redis.call('HSET', schedule, 'writtenBy', by)
  end
  if string.find(spec, '"lateAfter"', 1, true)
    or string.find(spec, '"job"', 1, true) and redis.call('SISMEMBER', space .. 'features:used', 'lateAfter') == 1 then
    -- A task-manager finds out whether and when its runs can be late.
    redis.call('ZADD', space .. 'late:watched', Time.now_text, 'schedule:' .. id)
  end
end

-- Called before a schedule is deleted. Returns false, and changes nothing, if a job owns it.
local function release_schedule(schedule, id)
  local owned, calendar = fields(schedule, 'ownedByJob', 'calendar')
  leave_calendar(not owned and calendar, id)
  ProjectLists.index_name(id, fields(space .. 'job:' .. id, 'revision'))
  return not owned
end

-- Returns the revision of a schedule, followed by '/' and that of its calendar if it has one.
local function revision_of(revision, calendar_revision)
  return calendar_revision and revision .. '/' .. calendar_revision or revision
end

-- If the caller has `asked` for runs, adds it to the `askers`: the people whose runs wait in this schedule. They can't
-- approve its runs (approvals.lua). Returns whether there are any.
local function note_asker(schedule, askers, asked)
  if asked and not string.find(askers or '', History.author.json, 1, true) then
    local people = decoded(askers)
    people[#people + 1] = by
    redis.call('HSET', schedule, 'askedBy', cjson.encode(people))
  end
  return asked or askers
end

-- Forgets the askers when none of their times waits any more. Only those have '.' or '*'.
local function forget_askers(schedule, askers, waiting)
  if askers and not string.find(table.concat(waiting), '[.*]') then
    redis.call('HDEL', schedule, 'askedBy')
  end
end

-- Returns whether a run has a task that has started, or has started items or a child run, and has not ended.
local function is_at_work(run)
  local ids = { run }
  for name in string.gmatch(Workflows.step_names(space .. 'workflow:' .. run), '%S+') do
    ids[#ids + 1] = run .. '.' .. name
  end
  for _, id in ipairs(ids) do
    local task = { fields(space .. 'task:' .. id, 'status', 'startedAt', 'unresolved') }
    if task[1] and not Status.final[task[1]] and ((task[2] or '') ~= '' or task[3] == 'open') then
      return true
    end
  end
end

-- Called when a time is due, with the schedule as fire.lua has it. The field `replaced` exists while each run is replaced
-- by the next, and counts those that were at work. The search for problems reads it.
local function count_replaced(one, how)
  if one.overlap ~= 'replace' or one.replacing == '1' then
    return
  elseif not one.runs[1] then
    redis.call('HDEL', space .. 'schedule:' .. one.id, 'replaced')
  elseif how == 'due' then
    redis.call('HINCRBY', space .. 'schedule:' .. one.id, 'replaced', is_at_work(one.runs[1]) and 1 or 0)
  end
end

return {
  leave_calendar = leave_calendar, refuse_schedule = refuse_schedule, note_trust = note_trust,
  on_write_schedule = on_write_schedule, release_schedule = release_schedule, revision_of = revision_of,
  note_asker = note_asker, forget_askers = forget_askers, count_replaced = count_replaced,
}
