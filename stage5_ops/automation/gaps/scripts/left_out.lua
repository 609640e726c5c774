-- Notes runs that did not start, whose parameters only Python can compute. It turns the notes into open work
-- (stage5_ops/automation/gaps/opening.py); those of a pause when the job's last pause has ended. A note has a
-- `reason`, unless it comes from a pause. `job` is the id of a job, or of a schedule without one.
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Time = require 'lib.time'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local MOST_NOTES = 1000

local function notes_key(job)
  return space .. 'work:' .. job .. ':left-out'
end

local function remove_note(job, name)
  local key = notes_key(job)
  redis.call('HDEL', key, name)
  redis.call('ZREM', key .. ':order', name)
  if redis.call('EXISTS', key) == 0 then
    redis.call('SREM', space .. 'works:left-out', job)
    redis.call('SREM', space .. 'works:missed', job)
  end
end

-- Lets the notes of a paused job rest, if all of them come from pauses.
local function wait_for_resume(job)
  local is_listed = redis.call('SISMEMBER', space .. 'works:missed', job) == 1
  for _, note in ipairs(is_listed and redis.call('HVALS', notes_key(job)) or {}) do
    if decoded(note).reason then
      return
    end
  end
  redis.call('SREM', space .. 'works:missed', job)
end

local function put_note(job, name, note)
  local key = notes_key(job)
  redis.call('HSET', key, name, cjson.encode(note))
  redis.call('ZADD', key .. ':order', Time.now_text, name)
  redis.call('SADD', space .. (note.reason and 'works:missed' or 'works:left-out'), job)
  for _, oldest in ipairs(redis.call('ZRANGE', key .. ':order', 0, -MOST_NOTES - 1)) do
    remove_note(job, oldest)
    redis.call('HINCRBY', space .. 'work:' .. job, note.reason and 'droppedUndone' or 'dropped', 1)
  end
end

-- Returns the fields of a schedule that decide its times, as JSON. They may be changed before the pause ends.
local function timetable_of(spec)
  local definition = decoded(spec)
  local timetable = {}
  for name in string.gmatch('cron every offset timezone except calendar workday onDayOff from until', '%S+') do
    timetable[name] = definition[name]
  end
  return cjson.encode(timetable)
end

-- Returns the author and the reason of the pause that stops work due at the timestamp `at`, while its record exists.
-- Notes keep a copy, because open work outlasts that record.
local function pause_of(job, at)
  local period = Pauses.stopping(Pauses.periods_of(job), Time.instant(at))
  local record = decoded(period and hmget(space .. 'pauses:all', period.id))
  return record.reason and { by = record.by, reason = record.reason }
end

local function zone_of(job)
  local zone = decoded(hmget(space .. 'job:' .. job, 'spec')).timezone
  return type(zone) == 'string' and zone or nil
end

-- Notes a time of a schedule, like 2027-03-28T01:00:00Z. All times of one pause and one revision share a note, which has
-- only the first and the last. A time without a `pause_id`, like one that has waited, gets a note of its own.
local function note_time(job, schedule_id, time, pause_id)
  local schedule = space .. 'schedule:' .. schedule_id
  local zone = zone_of(job)
  local revision, basis = hmget(schedule, 'revision', 'accountBasis')
  local job_revision = hmget(space .. 'job:' .. job, 'revision') or ''
  local name = table.concat({ schedule_id, revision, pause_id or time, job_revision }, ' ')
  local note = decoded(hmget(notes_key(job), name))
  if not note.first then
    note = { schedule = schedule_id, timetable = timetable_of(hmget(schedule, 'spec')), first = time, last = time }
    note.zone = zone
    note.pause = pause_of(job, (string.gsub(time, 'Z$', '.000Z'))) or {}
    -- It decides the days (gaps.lua). Stored notes have it in `pause`.
    note.pause.basis = basis or nil
  elseif time > note.last then
    note.last = time
  elseif time < note.first then
    -- The clock has gone back.
    note.first = time
  end
  put_note(job, name, note)
end

-- Returns whether the note of a pause has this time of a schedule, in seconds since 1970.
local function is_left_by_pause(job, schedule_id, seconds)
  local time = string.gsub(Time.iso(seconds * 1000), '%.000Z$', 'Z')
  for _, text in ipairs(redis.call('HVALS', notes_key(job))) do
    local note = decoded(text)
    if not note.reason and note.schedule == schedule_id and note.first <= time and time <= note.last then
      return true
    end
  end
  return false
end

-- Notes the start of a follower, given its `member` of after:due. Call it before that is dropped.
-- LeftOutFollower (left_out_store.py) explains the fields of the `note`.
local function note_follower(job, member, note)
  local owner = { id = job, kind = 'job' }
  note.member = member
  note.ended = hmget(space .. 'after:ends', member)
  local ended = decoded(note.ended)
  local id = WorkIds.id_of(owner, note.params, ended.planned)
  local rules = WorkRules.read(owner)
  if note.ended and (WorkIds.counts(rules, id) or rules.because == 'unclear') then
    -- Work that may not count is shown, but has to be chosen.
    note.reason = rules.because == 'unclear' and 'not-started' or note.reason
    note.pause = pause_of(job, ended.at)
    put_note(job, id, note)
  end
end

-- Returns the followers that owe a day whenever this job does. Those that follow only failures owe nothing.
local function owing_followers(job)
  local owing = {}
  for _, follower in ipairs(redis.call('SMEMBERS', space .. 'job:' .. job .. ':followers')) do
    local after = decoded(hmget(space .. 'job:' .. follower, 'summary')).after or {}
    if after.when ~= 'failure' and WorkRules.read({ id = follower, kind = 'job' }).repair == 'all' then
      owing[#owing + 1] = follower
    end
  end
  table.sort(owing)
  return owing
end

-- Notes the followers of open work that is settled without them. `started` names those that do start, between blanks.
local function note_unstarted_followers(job, open, started)
  local time = string.gsub(string.sub(open.plannedAt, 1, 19), '[-:]', '')
  local run = open.run or 'task:' .. job .. '.' .. time .. 'Z'
  -- A follower's values may come from untrusted tasks.
  local untrusted = decoded(hmget(space .. 'job:' .. job, 'summary')).after and '*' or ''
  local ended = cjson.encode({ job = job, params = open.params or '{}', startedBy = 'schedule:' .. open.schedule,
    at = open.plannedAt, planned = open.plannedAt, lineage = cjson.encode({ jobs = { job } }), untrusted = untrusted })
  -- If the old server may have done the day, it may have run the followers too.
  local reason = open.reason == 'unknown' and 'unknown' or 'not-started'
  for _, follower in ipairs(owing_followers(job)) do
    local member = table.concat({ follower, run, open.createdAt }, ' ')
    local is_newer = (hmget(space .. 'job:' .. follower, 'createdAt') or '') > open.failedAt
    if not is_newer and not string.find(' ' .. started .. ' ', ' ' .. follower .. ' ', 1, true) then
      put_note(follower, member .. ' ' .. time, { reason = reason, member = member, ended = ended })
    end
  end
end

return {
  notes_key = notes_key, put_note = put_note, remove_note = remove_note, note_time = note_time,
  is_left_by_pause = is_left_by_pause, note_follower = note_follower, owing_followers = owing_followers,
  note_unstarted_followers = note_unstarted_followers, wait_for_resume = wait_for_resume, timetable_of = timetable_of,
}
