-- fire: stores an outcome for times of schedules (fired, skipped or missed), and starts the run whose turn it is.
-- Repeating it changes nothing.
-- A time is text like 20270328T010000Z; several are separated by blanks. Times requested by a person end in .run, and
-- times of a backfill in *. The schedule's hash has its current runs, so the script builds their keys.
-- Returns per schedule {answer, fired, skipped, missed, runs that must end before the next one, times accepted}
--         OK; SAME: the schedule has another next time by now, or has the run that was asked for already;
--         STALE_STATE: it was changed; FENCED: the epoch is old;
--         SHUT: a leader calls while the system is on hold; FULL: too many runs of backfills would wait; NOT_FOUND
local Agents = require 'lib.agents'
local Hooks = require 'hooks'
local Leader = require 'lib.leader'
local NewTask = require 'lib.new_task'
local NewWorkflow = require 'lib.new_workflow'
local Queue = require 'lib.queue'
local RunState = require 'lib.run_state'
local Status = require 'lib.status'
local Time = require 'lib.time'

-- lib/new_task.lua names the first keys. `index` is that of workflows. `epoch` is '' if a person calls.
local keys = { epoch = KEYS[13], schedules = KEYS[14], task_prefix = KEYS[15], outcomes = KEYS[16], index = KEYS[17],
  workflow_prefix = KEYS[18] }
local epoch, bounds = ARGV[3], { waiting = tonumber(ARGV[4]) }
local repair = ARGV[5] -- '', or a ticket for the hooks. Then the run starts now or never, and the answer is its own
local FIELDS = { 'revision', 'next', 'waiting', 'runs', 'looksAt', 'waitsSince', 'replacing', 'ranEarly', 'backfilling',
  unpack(Hooks.fields.fire) }
local count, next_argument = (#KEYS - 18) / 4, 6
local function request(n)
  local at, key, history, run_key, run_history = next_argument, unpack(KEYS, 15 + 4 * n, 18 + 4 * n)
  local change = {
    key = key, history = history, id = ARGV[at], revision = ARGV[at + 1],
    seen = ARGV[at + 2], -- its next time as the caller saw it, or '' to leave its times as they are
    next = ARGV[at + 3], last = ARGV[at + 4], looks_at = ARGV[at + 5], -- when to check it (ms, '' for never)
    overlap = ARGV[at + 6],
    missed = ARGV[at + 7], missed_count = tonumber(ARGV[at + 8]), -- as JSON members, or ''
    due = ARGV[at + 9], how = ARGV[at + 10], -- 'due'; 'late': wait whatever the overlap policy; 'asked': by a person
    given_up = ARGV[at + 11], why_given_up = ARGV[at + 12],
    trouble = ARGV[at + 13], trouble_id = ARGV[at + 14], -- why it can't run now, or ''
  }
  local time, digest, length = unpack(ARGV, at + 15, at + 17) -- of the run to start, if there is one
  if time ~= '' and digest == '' then
    change.run = NewWorkflow.parse(at + 18, keys, time)
  elseif time ~= '' then
    change.run = { key = run_key, history = run_history, digest = digest, fired_for = time }
    NewTask.parse_fields(change.run, at + 17)
  end
  next_argument = at + 18 + length
  return change
end

local KEPT = 1000
local MOST_WAITING = 2000
local AFTER_TROUBLE = 10000
local is_stale_leader = epoch ~= '' and Leader.reject_if_stale(keys.epoch, epoch)
local stopped = epoch ~= '' and Agents.on_hold()
local room = bounds.waiting - redis.call('ZCARD', Status.index.PENDING)

local function words(text)
  local found = {}
  for word in string.gmatch(text or '', '%S+') do
    found[#found + 1] = word
  end
  return found
end

local function is_backfill(time)
  return string.sub(time, -1) == '*'
end

local function run_of(id, time)
  return id .. '.' .. string.gsub(time, '%*$', '')
end

-- Adds an outcome to the history. Manual runs and backfills are not counted, because they are not scheduled times.
local function note(schedule, outcome, time, detail)
  local plain = string.match(time, 'Z$')
  local written = string.gsub(time, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*$', '%1-%2-%3T%4:%5:%6Z')
  local how = plain and '' or is_backfill(time) and ',"backfill":true' or ',"manual":true'
  redis.call('RPUSH', schedule.history, '{"at":"' .. Time.stamp .. '","outcome":"' .. outcome .. '","time":"' .. written
    .. '"' .. how .. detail .. '}')
  if plain then
    schedule[outcome] = schedule[outcome] + 1
  end
end

-- Returns the JSON members for a reason, given its English text and optionally its id and values
-- (common/text/phrases.py).
local function because(reason, ...)
  return ',"reason":' .. cjson.encode(reason) .. (... and ',"reasonId":' .. cjson.encode({ ... }) or '')
end

local function exists(run)
  return redis.call('EXISTS', keys.task_prefix .. run, keys.workflow_prefix .. run) > 0
end

-- Returns those runs that have not ended.
local function under_way(runs)
  local left = {}
  for _, run in ipairs(words(runs)) do
    if RunState.run_goes_on(keys.task_prefix, keys.workflow_prefix, run) then
      left[#left + 1] = run
    end
  end
  return left
end

local function has_run(schedule, time)
  return exists(run_of(schedule.id, time)) or string.find(schedule.ran_early, time, 1, true)
end

-- Returns the set of the ids that the waiting times of a schedule will get.
local function waiting_ids(schedule)
  local ids = {}
  for _, time in ipairs(schedule.waiting) do
    ids[run_of(schedule.id, time)] = true
  end
  return ids
end

-- A backfill is accepted as a whole, or not at all.
local function has_room_for_backfill(schedule, times)
  if not is_backfill(times[1] or '') or #schedule.waiting + #times <= MOST_WAITING then
    return true
  end
  local is_waiting, total = waiting_ids(schedule), #schedule.waiting
  for _, time in ipairs(times) do
    if not (is_waiting[run_of(schedule.id, time)] or has_run(schedule, time)) then
      total = total + 1
    end
  end
  return total <= MOST_WAITING
end

-- Applies the overlap policy to a time that is not of a backfill. Returns whether it gets a run.
local function passes_overlap(schedule, time, how)
  local is_behind_backfill = how == 'due' and schedule.runs[1] == schedule.backfilling and not schedule.waiting[1]
  local busy = how ~= 'late' and not is_behind_backfill and (#schedule.waiting > 0 or #schedule.runs > 0)
  if busy and schedule.overlap == 'replace' then
    for _, waits in ipairs(schedule.waiting) do
      note(schedule, 'skipped', waits, because('a later run took its place', 'run.replaced'))
    end
    schedule.waiting = {}
    schedule.replacing = schedule.runs[1] == schedule.backfilling and '' or '1'
  elseif busy and (schedule.overlap == 'skip' or schedule.overlap == 'queue' and #schedule.waiting > 0) then
    note(schedule, 'skipped', time, schedule.runs[1]
      and because('the run before it has not ended: ' .. schedule.runs[1], 'run.overlaps', schedule.runs[1])
      or because('other runs wait already', 'run.others-wait'))
    return false
  elseif how == 'due' and schedule.overlap == 'allow' and not Hooks.may_start.overlapping_run(schedule) then
    note(schedule, 'skipped', time, because('it has as many runs as its limit allows; the oldest is ' .. schedule.runs[1],
      'run.at-limit', schedule.runs[1]))
    return false
  elseif #schedule.waiting >= MOST_WAITING then
    note(schedule, 'skipped', time, because(MOST_WAITING .. ' runs wait already', 'run.many-wait', MOST_WAITING))
    return false
  end
  return true
end

-- Handles a time that is due. Returns whether it joins the waiting ones.
local function admit(schedule, time, how, is_waiting)
  if has_run(schedule, time) then
    if how == 'asked' then
      schedule.repeated = true
      schedule.taken[#schedule.taken + 1] = time
    elseif string.match(time, 'Z$') then
      note(schedule, 'skipped', time, because('it has run already', 'run.repeated'))
    end
    return false
  elseif is_waiting[run_of(schedule.id, time)] then
    schedule.repeated = how == 'asked'
    schedule.taken[#schedule.taken + 1] = time
    return false
  elseif not Hooks.pass_or_hold.due_time(schedule, time) then
    return false
  elseif is_backfill(time) then
    return true
  end
  how = Hooks.read.time_waits(schedule) and 'late' or how
  Hooks.changed.due_time(schedule, how)
  return passes_overlap(schedule, time, how)
end

-- The times of backfills wait behind all others, and the overlap policy does not count them.
local function admit_all(schedule, times, how)
  local is_waiting, all_waiting, backfills = waiting_ids(schedule), schedule.waiting, {}
  schedule.waiting = {}
  for _, time in ipairs(all_waiting) do
    table.insert(is_backfill(time) and backfills or schedule.waiting, time)
  end
  for _, time in ipairs(times) do
    if admit(schedule, time, how, is_waiting) then
      table.insert(is_backfill(time) and backfills or schedule.waiting, time)
      table.insert(schedule.taken, time)
    end
  end
  for _, time in ipairs(backfills) do
    table.insert(schedule.waiting, time)
  end
end

-- Removes waiting times that can't run any more, and notes them as missed.
local function give_up(schedule, times, reason)
  for _, time in ipairs(words(times)) do
    for i, waits in ipairs(schedule.waiting) do
      if waits == time then
        table.remove(schedule.waiting, i)
        note(schedule, 'missed', time, because(reason))
        break
      end
    end
  end
end

-- Creates a run that is a single task. Answers like `NewWorkflow.create`.
local function create_task(task, id)
  task.id = id
  local refusal = Hooks.refuse.new_task(task) or Hooks.reserve.capacity(bounds, task, 1)
  if refusal then
    return refusal
  end
  NewTask.create(task)
  return { 'OK', id }
end

-- Starts a new task or workflow, if it is the first waiting run and may start now. Returns the reason if a hook has no
-- room for it.
local function start(schedule, run)
  local time, id = run.fired_for, run_of(schedule.id, run.fired_for)
  if schedule.waiting[1] ~= time or #schedule.runs > 0 and schedule.overlap ~= 'allow' or room <= 0 then
    return
  elseif exists(id) then
    table.remove(schedule.waiting, 1)
    note(schedule, 'skipped', time, because('it has run already', 'run.repeated'))
    return
  end
  local answer, other, reason = unpack(run.tasks and NewWorkflow.create(run, bounds, room) or create_task(run, id))
  if answer == 'FULL' or answer == 'STALE_STATE' then
    -- The time stays first in line, and the leader builds the run again.
    return reason
  end
  table.remove(schedule.waiting, 1)
  if answer ~= 'OK' then
    local phrase = reason and decoded(reason)[1] or { 'another task has the id ' .. other }
    note(schedule, 'skipped', time, because(unpack(phrase)))
    return
  end
  room = room - (run.tasks and #run.tasks or 1)
  schedule.runs[#schedule.runs + 1] = id
  schedule.replacing = ''
  if is_backfill(time) then
    redis.call('HSET', schedule.key, 'backfilling', id)
  end
  note(schedule, 'fired', time, (run.tasks and ',"workflowId":' or ',"taskId":') .. cjson.encode(id))
end

-- Starts a run that must not wait, because the hooks can check its ticket only now. Returns the answer of its creation.
local function start_with_ticket(schedule, run)
  local id = run_of(schedule.id, run.fired_for)
  if exists(id) then
    return 'CONFLICT'
  elseif room <= 0 then
    return 'FULL'
  end
  run.repair = repair
  local answer = unpack(run.tasks and NewWorkflow.create(run, bounds, room) or create_task(run, id))
  if answer == 'OK' then
    table.insert(schedule.runs, id)
    redis.call('HSET', schedule.key, 'runs', table.concat(schedule.runs, ' '))
    note(schedule, 'fired', run.fired_for, (run.tasks and ',"workflowId":' or ',"taskId":') .. cjson.encode(id))
  end
  return answer
end

-- Stores the schedule's counts and runs, and when the leader checks it again.
local function save(schedule, stored, change, why_full)
  for _, outcome in ipairs({ 'fired', 'skipped', 'missed' }) do
    if schedule[outcome] > 0 then
      redis.call('HINCRBY', schedule.key, outcome, schedule[outcome])
      redis.call('HINCRBY', keys.outcomes, outcome, schedule[outcome])
    end
  end
  local waiting = table.concat(schedule.waiting, ' ')
  local since = waiting ~= '' and (stored.waiting == waiting and stored.waitsSince or Time.now) or ''
  redis.call('HSET', schedule.key, 'waiting', waiting, 'runs', table.concat(schedule.runs, ' '),
    'waitsSince', since, 'replacing', schedule.replacing, 'trouble', change.trouble, 'troubleId', change.trouble_id)
  redis.call('LTRIM', schedule.history, -KEPT, -1)
  -- Check again soon if a run waits, or at once if it could start.
  local again = waiting ~= '' and ((#schedule.runs == 0 or schedule.overlap == 'allow') and Time.now or Time.now + 100)
  if why_full then
    redis.call('HSET', schedule.key, 'trouble', decoded(why_full)[1][1], 'troubleId', why_full)
    again = Time.now + math.min(AFTER_TROUBLE, 500 + math.floor(math.max(0, Time.now - since) / 2))
  end
  local looks_at = change.seen ~= '' and change.looks_at or stored.looksAt or ''
  again = math.min(again or math.huge, tonumber(looks_at) or math.huge)
  redis.call('ZADD', keys.schedules, change.trouble ~= '' and Time.now + AFTER_TROUBLE or again, schedule.id)
end

local function fire(change)
  local stored = Status.read(change.id, change.key, change.history, FIELDS)
  local refusal = is_stale_leader and 'FENCED'
    or stopped and 'SHUT'
    or not stored.revision and 'NOT_FOUND'
    or Hooks.read.revision(stored) ~= change.revision and 'STALE_STATE'
    or change.seen ~= '' and stored.next ~= change.seen and 'SAME'
  if refusal then
    return { refusal, 0, 0, 0, '', '' }
  end
  local schedule = { id = change.id, key = change.key, history = change.history, overlap = change.overlap,
    waiting = words(stored.waiting), runs = under_way(stored.runs), replacing = stored.replacing or '',
    ran_early = stored.ranEarly or '', backfilling = stored.backfilling or '',
    taken = {}, fired = 0, skipped = 0, missed = 0 }
  if repair ~= '' then
    return { change.run and start_with_ticket(schedule, change.run) or 'STALE_STATE', 0, 0, 0, '', '' }
  end
  if not has_room_for_backfill(schedule, words(change.due)) then
    return { 'FULL', 0, 0, 0, '', '' }
  end
  if change.seen ~= '' then
    redis.call('HSET', schedule.key, 'next', change.next, 'last', change.last, 'looksAt', change.looks_at)
  end
  if change.missed ~= '' then
    redis.call('RPUSH', schedule.history, '{"at":"' .. Time.stamp .. '","outcome":"missed",' .. change.missed .. '}')
    schedule.missed = change.missed_count
  end
  Hooks.changed.waiting_times(schedule)
  give_up(schedule, change.given_up, change.why_given_up)
  if change.due ~= '' then
    admit_all(schedule, words(change.due), change.how)
  end
  if epoch == '' and schedule.taken[1] then
    Hooks.created.asked_times(stored)
  end
  local why_full = change.run and start(schedule, change.run)
  Hooks.changed.outcomes(schedule, stored)
  save(schedule, stored, change, why_full)
  if epoch == '' then
    Queue.send_wakeup('bell:schedules')
  end
  return { schedule.repeated and 'SAME' or 'OK', schedule.fired, schedule.skipped, schedule.missed,
    schedule.replacing == '1' and table.concat(schedule.runs, ' ') or '', table.concat(schedule.taken, ' ') }
end

local answers = {}
for n = 1, count do
  answers[n] = fire(request(n))
end
return answers
