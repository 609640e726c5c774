-- fire: stores an outcome for times of schedules (fired, skipped or missed), and starts the run whose turn it is.
-- Repeating it changes nothing.
-- KEYS    8-12 as in create_task.lua  13 leader:epoch  14 schedules:next  15 the prefix of tasks' hashes
--         16 schedules:outcomes  17 workflows:all  18 the prefix of workflows
--         then per schedule: hash, history, the run's hash, the run's history
--         The schedule's hash has its current runs, so the script builds their keys.
-- ARGV    3 epoch, or '' if a person calls  4 the most tasks that may wait
--         then per schedule:
--          0 id  1 revision (see `stage5.revision_of`)
--          2 its next time as the caller saw it, or '' to leave its times as they are
--          3 its next and 4 its last time from now on  5 when to check it for its next time (ms, '' for never)
--          6 overlap policy  7 times that were missed, as JSON members ('' for none), and 8 their number
--          9 times that are due now, and 10 how: 'due'; 'late': wait whatever the overlap policy; 'asked': by a person
--         11 waiting times to give up, and 12 the reason  13 why it can't run now, or '', and 14 that message's id
--         15 the time of the run to start, or ''  16 its digest, or '' for a workflow  17 how many arguments follow
--            for a task: field, value, ...; for a workflow: see create_workflow.lua
--         A time is text like 20270328T010000Z; several are separated by blanks. Times requested by a person end in .run,
--         and times of a backfill in *.
-- Returns per schedule {answer, fired, skipped, missed, runs that must end before the next one, times accepted}
--         OK; SAME: the schedule has another next time by now, or has the run that was asked for already;
--         STALE_STATE: it was changed; FENCED: the epoch is old;
--         SHUT: a leader calls while the system is on hold; NOT_FOUND
local Agents = require 'lib.agents'
local Borders = require 'stage5.borders'
local JobSchedules = require 'stage5.job_schedules'
local Leader = require 'lib.leader'
local NewTask = require 'lib.new_task'
local NewWorkflow = require 'lib.new_workflow'
local Notifications = require 'stage5.notifications'
local Queue = require 'lib.queue'
local Quotas = require 'stage5.quotas'
local RunState = require 'lib.run_state'
local Runs = require 'stage5.runs'
local Status = require 'lib.status'
local Time = require 'lib.time'

local FIXED = 18
local KEPT = 1000
local MOST_WAITING = 2000
local AFTER_TROUBLE = 10000
local stale_term = ARGV[3] ~= '' and Leader.fenced(KEYS[13], ARGV[3])
local stopped = ARGV[3] ~= '' and Agents.on_hold()
local room = tonumber(ARGV[4]) - redis.call('ZCARD', Status.index.PENDING)
local answers = {}
local at, k = 5, 19

local function words(text)
  local found = {}
  for word in string.gmatch(text or '', '%S+') do
    found[#found + 1] = word
  end
  return found
end

local function run_of(id, time)
  return id .. '.' .. string.gsub(time, '%*$', '')
end

-- Adds an outcome to the history. Manual runs and backfills are not counted, because they are not scheduled times.
local function note(one, outcome, time, detail)
  local plain = string.match(time, 'Z$')
  local written = string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*$', '%1-%2-%3T%4:%5:%6Z')
  local how = plain and '' or string.match(time, '%*$') and ',"backfill":true' or ',"manual":true'
  redis.call('RPUSH', one.history, '{"at":"' .. Time.stamp .. '","outcome":"' .. outcome .. '","time":"' .. written .. '"'
    .. how .. detail .. '}')
  if plain then
    one[outcome] = one[outcome] + 1
  end
end

-- Returns the JSON members for a reason, given its English text and optionally its id and values
-- (common/domain/phrases.py).
local function because(reason, ...)
  return ',"reason":' .. cjson.encode(reason) .. (... and ',"reasonId":' .. cjson.encode({ ... }) or '')
end

local function exists(run)
  return redis.call('EXISTS', KEYS[15] .. run, KEYS[18] .. run) > 0
end

-- Returns those runs that have not ended.
local function under_way(runs)
  local left = {}
  for _, run in ipairs(words(runs)) do
    if RunState.run_goes_on(KEYS[15], KEYS[18], run) then
      left[#left + 1] = run
    end
  end
  return left
end

-- Returns whether the schedule's task has a limit whose key begins with `dts.schedule.`, and that has no free place.
local function at_own_limit(one)
  local spec = one.runs[1] and decoded(fields(space .. 'schedule:' .. one.id, 'spec')) or {}
  local task = type(spec.job) == 'string' and decoded(fields(space .. 'job:' .. spec.job, 'spec')).task or spec.task
  for key, most in pairs(type(task) == 'table' and task.limits or {}) do
    if string.find(key, '^dts%.schedule%.')
      and redis.call('SCARD', space .. 'limit:' .. Borders.limit_of_schedule(one.id, key)) >= most then
      return true
    end
  end
end

-- Handles a time that is due: adds it to the waiting ones, or skips it according to the overlap policy.
local function admit(one, time, how)
  if exists(run_of(one.id, time)) or string.find(one.ran_early, time, 1, true) then
    if how == 'asked' then
      one.repeated = true
      one.taken[#one.taken + 1] = time
    elseif string.match(time, 'Z$') then
      note(one, 'skipped', time, because('it has run already', 'run.repeated'))
    end
    return
  end
  for _, waits in ipairs(one.waiting) do
    if run_of(one.id, waits) == run_of(one.id, time) then
      one.repeated = how == 'asked'
      one.taken[#one.taken + 1] = time
      return
    end
  end
  JobSchedules.count_replaced(one, how)
  local busy = #one.waiting > 0 or #one.runs > 0
  if how ~= 'late' and busy and one.overlap == 'replace' then
    for _, waits in ipairs(one.waiting) do
      note(one, 'skipped', waits, because('a later run took its place', 'run.replaced'))
    end
    one.waiting, one.replacing = {}, '1'
  elseif how ~= 'late' and busy and (one.overlap == 'skip' or one.overlap == 'queue' and #one.waiting > 0) then
    note(one, 'skipped', time, one.runs[1]
      and because('the run before it has not ended: ' .. one.runs[1], 'run.overlaps', one.runs[1])
      or because('other runs wait already', 'run.others-wait'))
    return
  elseif how == 'due' and one.overlap == 'allow' and at_own_limit(one) then
    note(one, 'skipped', time, because('it has as many runs as its limit allows; the oldest is ' .. one.runs[1],
      'run.at-limit', one.runs[1]))
    return
  elseif #one.waiting >= MOST_WAITING then
    note(one, 'skipped', time, because(MOST_WAITING .. ' runs wait already', 'run.many-wait', MOST_WAITING))
    return
  end
  one.waiting[#one.waiting + 1] = time
  one.taken[#one.taken + 1] = time
end

-- Removes waiting times that can't run any more, and notes them as missed.
local function give_up(one, times, reason)
  for _, time in ipairs(words(times)) do
    for i, waits in ipairs(one.waiting) do
      if waits == time then
        table.remove(one.waiting, i)
        note(one, 'missed', time, because(reason))
        break
      end
    end
  end
end

-- Starts the run that the arguments from ARGV[from] on describe, if it is the first waiting run and may start now.
local function start(one, task, task_history, from)
  local time, digest, count = ARGV[from], ARGV[from + 1], tonumber(ARGV[from + 2])
  if time == '' or one.waiting[1] ~= time or #one.runs > 0 and one.overlap ~= 'allow' or room <= 0 then
    return
  end
  local run = run_of(one.id, time)
  if exists(run) then
    table.remove(one.waiting, 1)
    note(one, 'skipped', time, because('it has run already', 'run.repeated'))
    return
  end
  local kind = 'taskId'
  Runs.on_fire(time)
  local last = from + 2 + count
  if digest ~= '' and (Runs.is_outdated(from + 3, last) or Borders.has_moved(one.id, from + 3, last)) then
    -- The time stays first in line, and the leader builds the run again at once.
    return
  elseif digest ~= '' then
    one.over_quota = Quotas.over_max_waiting(Borders.project_of_new(from + 3, from + 2 + count), 1)
    if one.over_quota then
      return
    end
    NewTask.create(task, task_history, run, digest, '', from + 3, last)
    room = room - 1
  else
    local answer, other, reason = unpack(NewWorkflow.create_workflow(KEYS[17], KEYS[15], KEYS[18], room, from + 3))
    if answer == 'FULL' or answer == 'STALE_STATE' then
      one.over_quota = reason
      return
    elseif answer ~= 'OK' then
      table.remove(one.waiting, 1)
      note(one, 'skipped', time, because('another task has the id ' .. other))
      return
    end
    kind, room = 'workflowId', room - tonumber(ARGV[from + 8])
  end
  table.remove(one.waiting, 1)
  one.runs[#one.runs + 1] = run
  one.replacing = ''
  note(one, 'fired', time, ',"' .. kind .. '":' .. cjson.encode(run))
end

local function fire(schedule, history, task, task_history)
  if stale_term then
    return { 'FENCED', 0, 0, 0, '', '' }
  elseif stopped then
    return { 'SHUT', 0, 0, 0, '', '' }
  end
  local id, revision, seen, following, last, look, overlap = unpack(ARGV, at, at + 6)
  local found = { fields(schedule, 'revision', 'next', 'waiting', 'runs', 'looksAt', 'waitsSince', 'replacing',
    'calendarRevision', 'askedBy', 'ranEarly') }
  if not found[1] then
    return { 'NOT_FOUND', 0, 0, 0, '', '' }
  elseif JobSchedules.revision_of(found[1], found[8]) ~= revision then
    return { 'STALE_STATE', 0, 0, 0, '', '' }
  elseif seen ~= '' and found[2] ~= seen then
    return { 'SAME', 0, 0, 0, '', '' }
  end
  local one = { id = id, history = history, overlap = overlap, waiting = words(found[3]), runs = under_way(found[4]),
    replacing = found[7] or '', ran_early = found[10] or '', taken = {}, fired = 0, skipped = 0, missed = 0 }
  if seen ~= '' then
    redis.call('HSET', schedule, 'next', following, 'last', last, 'looksAt', look)
  else
    look = found[5] or ''
  end
  if ARGV[at + 7] ~= '' then
    redis.call('RPUSH', history, '{"at":"' .. Time.stamp .. '","outcome":"missed",' .. ARGV[at + 7] .. '}')
    one.missed = tonumber(ARGV[at + 8])
  end
  give_up(one, ARGV[at + 11], ARGV[at + 12])
  for _, time in ipairs(words(ARGV[at + 9])) do
    admit(one, time, ARGV[at + 10])
  end
  local askers = JobSchedules.note_asker(schedule, found[9], ARGV[3] == '' and one.taken[1])
  start(one, task, task_history, at + 15)
  JobSchedules.forget_askers(schedule, askers, one.waiting)
  for _, outcome in ipairs({ 'fired', 'skipped', 'missed' }) do
    if one[outcome] > 0 then
      redis.call('HINCRBY', schedule, outcome, one[outcome])
      redis.call('HINCRBY', KEYS[16], outcome, one[outcome])
    end
  end
  if one.missed > 0 then
    Notifications.notable({ schedule = id, count = one.missed })
  end
  local since = one.waiting[1] and (found[3] ~= table.concat(one.waiting, ' ') and Time.now or found[6] or Time.now) or ''
  redis.call('HSET', schedule, 'waiting', table.concat(one.waiting, ' '), 'runs', table.concat(one.runs, ' '),
    'waitsSince', since, 'replacing', one.replacing, 'trouble', ARGV[at + 13], 'troubleId', ARGV[at + 14])
  redis.call('LTRIM', history, -KEPT, -1)
  -- Check again soon if a run waits, or at once if it could start.
  local again = one.waiting[1] and ((#one.runs == 0 or overlap == 'allow') and Time.now or Time.now + 100)
  if one.over_quota then
    redis.call('HSET', schedule, 'trouble', decoded(one.over_quota)[1][1], 'troubleId', one.over_quota)
    again = Time.now + math.min(AFTER_TROUBLE, 500 + math.floor(math.max(0, Time.now - since) / 2))
  end
  again = math.min(again or math.huge, tonumber(look) or math.huge)
  redis.call('ZADD', KEYS[14], ARGV[at + 13] ~= '' and Time.now + AFTER_TROUBLE or again, id)
  if ARGV[3] == '' then
    Queue.ring('bell:schedules')
  end
  return { one.repeated and 'SAME' or 'OK', one.fired, one.skipped, one.missed,
    one.replacing == '1' and table.concat(one.runs, ' ') or '', table.concat(one.taken, ' ') }
end

while at <= #ARGV do
  answers[#answers + 1] = fire(KEYS[k], KEYS[k + 1], KEYS[k + 2], KEYS[k + 3])
  at, k = at + FIXED + tonumber(ARGV[at + 17]), k + 4
end
return answers
