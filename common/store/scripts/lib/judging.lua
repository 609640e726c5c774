-- Judges tasks that wait for other tasks, which means that they become ready or are skipped. It reads from the store how
-- the needed tasks ended, so lost or repeated hints do no harm.
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Needs = require 'lib.needs'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local delayed, task_prefix = space .. 'queue:delayed', space .. 'task:'
local FIELDS = { 'status', 'waitsFor', 'needs', 'when', 'attempt', 'linked', 'workflow', 'watches',
  unpack(Hooks.fields.judge) }
local NEED_FIELDS = { 'status', 'reason', 'cause', 'logBytes', 'attempt', 'updatedAt', unpack(Hooks.fields.need) }
local OUTPUT_WITHIN, OUTPUT_AGAIN, LONG_WAIT = 2000, 100, 30000

-- Returns whether the last output of an ended task is still on its way. The tasks that need it will read that output.
local function output_comes(need)
  if not need.logBytes or Time.now - (Time.instant(need.updatedAt or '') or 0) >= OUTPUT_WITHIN then
    return false
  end
  local have = redis.pcall('STRLEN', need.key .. ':log:' .. need.attempt)
  return type(have) == 'number' and have < tonumber(need.logBytes)
end

-- Returns how a needed task ended ('ok', 'failure', 'cancel' or 'gone'), and the id of the task that is the cause. If
-- it has not ended, returns nil and the number of ms after which to check again.
local function ended_as(id)
  local need = Status.read(id, task_prefix .. id, nil, NEED_FIELDS)
  if not (need.status and Hooks.may_see.judged_need(need)) then
    return 'gone', id
  elseif need.status == 'PENDING' and Time.now - (Time.instant(need.updatedAt or '') or Time.now) > LONG_WAIT then
    -- It may wait for hours, and its end leaves a hint. Rare checks at a common tick let the leader rest meanwhile.
    return nil, Queue.RECHECK_MS + LONG_WAIT - Time.now % LONG_WAIT
  elseif not Status.final[need.status] then
    return nil, Queue.RECHECK_MS
  elseif output_comes(need) then
    return nil, OUTPUT_AGAIN
  elseif need.status == 'SUCCESS' or need.cause == 'ok' then
    return 'ok', id
  elseif need.status == 'FAILED' then
    return 'failure', id
  end
  local how, cause = string.match(need.reason == 'SKIPPED' and need.cause or '', '^(%l+) (%S+)$')
  return how or 'cancel', cause or id
end

local RUNS = {
  always = function() return true end,
  failure = function(causes) return causes.failure end,
  success = function(causes) return not (causes.failure or causes.cancel or causes.gone) end,
}
local WHY = { failure = '%s failed', cancel = '%s was cancelled', gone = '%s does not exist any more',
  ok = 'no task that it needs failed' }

local function skip(task, causes)
  local how = causes.failure and 'failure' or causes.cancel and 'cancel' or causes.gone and 'gone' or 'ok'
  local cause = causes[how] or task.id
  local why = string.format(causes.why or WHY[how], cause)
  Status.move(task.id, task.key, 'PENDING', 'CANCELLED', 'reason', 'SKIPPED', 'error', 'skipped: ' .. why, 'cause',
    how .. ' ' .. cause, 'finishedAt', Time.stamp)
  redis.call('RPUSH', task.history, History.entry('judge', 'PENDING', 'CANCELLED', task.attempt,
    ',"reason":"SKIPPED","because":' .. cjson.encode(why)))
  if task.linked then
    Ending.release_and_notify(task.key, task.id, 'CANCELLED')
  end
  if task.watches then
    Watches.wake(task.id, task.key, task.watches, true)
  end
end

-- Returns one needed task that has not ended, and after how many ms to check again; nothing if all have ended. The
-- choice is random, so a task that needs 1,000 others goes through them only about seven times, in whatever order they
-- end.
local function one_of_many(needs)
  local succeeded, others = redis.call('ZMSCORE', Status.index.SUCCESS, unpack(needs)), {}
  for i, need in ipairs(needs) do
    if not succeeded[i] then
      others[#others + 1] = need
    end
  end
  local _, random = unpack(Time.clock)
  for i = 1, #others do
    local need = others[(random + i) % #others + 1]
    local how, again = ended_as(need)
    if not how then
      return need, again
    end
  end
end

-- Returns a table that maps each way in which needed tasks ended to the first task that ended so, or to its cause. If a
-- needed task has not ended, returns nil, that task's id, and after how many ms to check again.
local MANY = 10
local function all_ended(needs)
  if #needs > MANY then
    local goes_on, again = one_of_many(needs)
    if goes_on then
      return nil, goes_on, again
    end
  end
  local causes = {}
  for i = #needs, 1, -1 do
    local how, cause = ended_as(needs[i])
    if not how then
      return nil, needs[i], cause
    end
    causes[how] = cause
  end
  return causes
end

-- One call of a script reads only so many needed tasks, because Redis serves nobody meanwhile.
local MOST_NEEDS, needs_read = 2000, 0
local function has_read_enough()
  return needs_read >= MOST_NEEDS
end

-- Returns the `needs` in a field of that name, with the answers of `all_ended` about them. Shards have the same field, so
-- they share one verdict.
local verdicts = {}
local function verdict_on(text)
  local verdict = verdicts[text]
  if not verdict or verdict.goes_on and ended_as(verdict.goes_on) then
    verdict = { needs = decoded(text) }
    verdict.causes, verdict.goes_on, verdict.again = all_ended(verdict.needs)
    verdicts[text], needs_read = verdict, needs_read + #verdict.needs
  end
  return verdict
end

-- Removes a task from the `needed` sets of its needed tasks. Of many needed tasks, only a few have such a set.
local function leave_needs(id, verdict)
  local sets = {}
  for _, need in ipairs(verdict.with_sets or verdict.needs) do
    local set = task_prefix .. need .. ':needed'
    redis.call('SREM', set, id)
    sets[#sets + 1] = (#verdict.needs <= MANY or redis.call('EXISTS', set) == 1) and need or nil
  end
  verdict.with_sets, needs_read = sets, needs_read + #sets
end

-- Returns true if a task runs; false and the causes if it is skipped; false alone if it has to wait longer.
local function decide(task, verdict)
  local goes_on, causes = verdict.goes_on, verdict.causes
  if not goes_on then
    goes_on, causes = Hooks.reserve.turn(task, causes)
  end
  if not goes_on then
    if not RUNS[task.when or 'success'](causes) then
      return false, causes
    end
    goes_on = Hooks.reserve.archived_needs(task, verdict.needs)
    needs_read = needs_read + ((goes_on or not task.workflow) and #verdict.needs or 0)
  end
  if not goes_on then
    return Hooks.pass_or_hold.needs_met(task, causes)
  elseif goes_on ~= task.waitsFor then
    Needs.join(task.id, goes_on)
    redis.call('HSET', task.key, 'waitsFor', goes_on)
  end
  redis.call('ZADD', delayed, Time.now + (verdict.again or Queue.RECHECK_MS), task.id)
  return false
end

-- Makes a task ready, or skips it, if all its needed tasks have ended. `hint` is the task whose end led to this call. A
-- task waits for one needed task at a time, so hints about other tasks are ignored.
local function judge(id, hint)
  local task = Status.read(id, task_prefix .. id, task_prefix .. id .. ':history', FIELDS)
  local waits = task.status == 'PENDING' and task.waitsFor
  if not waits or hint and hint ~= task.waitsFor or not Hooks.pass_or_hold.before_judging(task) then
    return
  elseif not hint and task.waitsFor ~= '' then
    -- Most checks without a hint come too early, so first check only the task that this task waits for.
    local how, again = ended_as(task.waitsFor)
    if not how then
      return Queue.check_rarely(id, again)
    end
  end
  if has_read_enough() then
    Queue.check_now(id)
    return
  end
  local verdict = verdict_on(task.needs or '[]')
  local runs, causes = decide(task, verdict)
  if not (runs or causes) then
    return
  end
  -- A task outside of a workflow stays in these sets, because a retry has no other way to find it.
  if task.workflow then
    leave_needs(id, verdict)
  end
  redis.call('HDEL', task.key, 'waitsFor')
  redis.call('ZREM', delayed, id)
  if not runs then
    return skip(task, causes)
  end
  redis.call('RPUSH', task.history, History.entry('judge', 'PENDING', 'PENDING', task.attempt, ''))
  if Hooks.pass_or_hold.after_judging(task) then
    Deadlines.restart_deadline(space .. 'tasks:expiring', task.key, id)
    Queue.enqueue(delayed, space .. 'queue:pending', space .. 'bell:pending', id, Queue.due_and_priority(task.key))
  end
end

return { has_read_enough = has_read_enough, judge = judge }
