-- Schedules with a calendar, a job, an approval or `lateAfter` (stage5_ops/automation). The arguments of a schedule
-- begin at ARGV[at], as in schedule.lua. The last three are its calendar or '', the revision of that with which its
-- times were computed, and '1' if an admin stores it. `by_owner` is true if the job that owns the schedule writes it.

-- Removes a schedule from those that use a calendar, if it has one.
local function leave_calendar(calendar, id)
  if calendar then
    redis.call('SREM', space .. 'calendar:' .. calendar .. ':schedules', id)
  end
end

-- Returns FENCED if a job owns the schedule and somebody else changes more than `paused`, STALE_STATE if its calendar
-- was changed or deleted, else nil.
local function refuse_schedule(schedule, at, by_owner)
  local digest, owned = unpack(fields(schedule, 'digest', 'ownedByJob'), 1, 2)
  local source, calendar, calendar_revision = unpack(ARGV, at + 9, at + 11)
  if owned and not by_owner and (digest ~= ARGV[at + 3] or source ~= '') then
    return 'FENCED'
  elseif calendar ~= '' and fields(space .. 'calendar:' .. calendar, 'revision')[1] ~= calendar_revision then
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
  local digest, old_calendar = unpack(fields(schedule, 'digest', 'calendar'), 1, 2)
  local id, spec, calendar = ARGV[at], ARGV[at + 2], ARGV[at + 10]
  index_name(id, true)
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
    redis.call('ZADD', space .. 'late:watched', now_text, 'schedule:' .. id)
  end
end

-- Called before a schedule is deleted. Returns false, and changes nothing, if a job owns it.
local function release_schedule(schedule, id)
  local owned, calendar = unpack(fields(schedule, 'ownedByJob', 'calendar'), 1, 2)
  leave_calendar(not owned and calendar, id)
  index_name(id, fields(space .. 'job:' .. id, 'revision')[1])
  return not owned
end

-- Returns the revision of a schedule, followed by '/' and that of its calendar if it has one.
local function revision_of(revision, calendar_revision)
  return calendar_revision and revision .. '/' .. calendar_revision or revision
end

-- If the caller has `asked` for runs, adds it to the `askers`: the people whose runs wait in this schedule. They can't
-- approve its runs (approvals.lua). Returns whether there are any.
local function note_asker(schedule, askers, asked)
  if asked and not string.find(askers or '', by_json, 1, true) then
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

-- Returns who has written the schedule of a job's task, or has asked it for runs; nil if nobody has.
local function schedulers_of(task)
  local started_by, job = unpack(fields(task, 'jobStartedBy', 'job'), 1, 2)
  local schedule = string.match(started_by, '^schedule:(.+)$')
  local found = schedule and fields(space .. 'schedule:' .. schedule, 'ownedByJob', 'writtenBy', 'updatedBy', 'askedBy')
  local people = decoded(found and found[4])
  -- The job's own schedule is a part of what admins have written. That of another job, which names this one, is not.
  if found and not (found[1] and schedule == job) then
    people[#people + 1] = found[1] and fields(space .. 'job:' .. schedule, 'updatedBy')[1] or found[2] or found[3] or nil
  end
  return people[1] and people or nil
end

-- Returns whether a run has a task that has started, or has started items or a child run, and has not ended.
local function is_at_work(run)
  local ids = { run }
  for name in string.gmatch(step_names(space .. 'workflow:' .. run), '%S+') do
    ids[#ids + 1] = run .. '.' .. name
  end
  for _, id in ipairs(ids) do
    local task = fields(space .. 'task:' .. id, 'status', 'startedAt', 'unresolved')
    if task[1] and not final[task[1]] and ((task[2] or '') ~= '' or task[3] == 'open') then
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
