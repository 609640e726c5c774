-- Included after the prelude in promote. Judges tasks that wait for other tasks, which means that they become ready or
-- are skipped. It reads from the store how the needed tasks ended, so lost or repeated hints do no harm.
-- KEYS    8 queue:delayed  9 queue:pending  10 bell:pending  11 the prefix of tasks' hashes  12 tasks:expiring
--         13 tasks:ended
-- Defines judge, follow_hints
local Approvals = require 'stage5.approvals'
local Archived = require 'stage5.archived'
local Beginnings = require 'stage5.beginnings'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local GroupPlaces = require 'stage5.group_places'
local History = require 'lib.history'
local Lanes = require 'stage5.lanes'
local Needs = require 'lib.needs'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local OUTPUT_WITHIN, OUTPUT_AGAIN = 2000, 100

-- Returns whether the last output of an ended task is still on its way. The tasks that need it will read that output.
local function output_comes(id, bytes, attempt, reported)
  if not bytes or Time.now - (Time.instant(reported or '') or 0) >= OUTPUT_WITHIN then
    return false
  end
  local have = redis.pcall('STRLEN', KEYS[11] .. id .. ':log:' .. attempt)
  return type(have) == 'number' and have < tonumber(bytes)
end

-- Returns how a needed task ended ('ok', 'failure', 'cancel' or 'gone'), and the id of the task that is the cause. If
-- it has not ended, returns nil and the number of ms after which to check again.
local function ended_as(id)
  local found = { fields(KEYS[11] .. id, 'status', 'reason', 'cause', 'logBytes', 'attempt', 'updatedAt', 'stub',
    'outputLeft', 'deleted') }
  local status = found[1]
  if not status or found[9] then
    return 'gone', id
  elseif not Status.final[status] then
    return nil, Queue.LOOK_AGAIN
  elseif output_comes(id, found[4], found[5], found[6]) then
    return nil, OUTPUT_AGAIN
  end
  Archived.note_need(id, found[5], found[7], found[8])
  if status == 'SUCCESS' or found[3] == 'ok' then
    return 'ok', id
  elseif status == 'FAILED' then
    return 'failure', id
  end
  local how, cause = string.match(found[2] == 'SKIPPED' and found[3] or '', '^(%l+) (%S+)$')
  return how or 'cancel', cause or id
end

local RUNS = {
  always = function() return true end,
  failure = function(causes) return causes.failure end,
  success = function(causes) return not (causes.failure or causes.cancel or causes.gone) end,
}
local WHY = { failure = '%s failed', cancel = '%s was cancelled', gone = '%s does not exist any more',
  ok = 'no task that it needs failed' }

local function skip(id, task, attempt, causes, linked, watches)
  local how = causes.failure and 'failure' or causes.cancel and 'cancel' or causes.gone and 'gone' or 'ok'
  local cause = causes[how] or id
  local why = string.format(causes.why or WHY[how], cause)
  Status.move(id, task, 'PENDING', 'CANCELLED', 'reason', 'SKIPPED', 'error', 'skipped: ' .. why, 'cause',
    how .. ' ' .. cause, 'finishedAt', Time.stamp)
  redis.call('RPUSH', task .. ':history', History.entry('judge', 'PENDING', 'CANCELLED', attempt,
    ',"reason":"SKIPPED","because":' .. cjson.encode(why)))
  if linked then
    Ending.settle(task, id, 'CANCELLED')
  end
  if watches then
    Watches.wake(id, task, watches, true)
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
  for i = 1, #others do
    local need = others[(Time.clock[2] + i) % #others + 1]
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

-- Returns the `needs` in a field of that name, with the answers of `all_ended` about them. Shards have the same field, so
-- they share one verdict. Returns nothing once this call has read MOST_NEEDS tasks, because Redis serves nobody meanwhile.
local MOST_NEEDS = 2000
local verdicts, needs_read = {}, 0
local function verdict_on(text)
  local verdict = verdicts[text]
  if needs_read >= MOST_NEEDS then
    return
  elseif not verdict or verdict.goes_on and ended_as(verdict.goes_on) then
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
    local set = KEYS[11] .. need .. ':needed'
    redis.call('SREM', set, id)
    sets[#sets + 1] = (#verdict.needs <= MANY or redis.call('EXISTS', set) == 1) and need or nil
  end
  verdict.with_sets, needs_read = sets, needs_read + #sets
end

-- Makes a task ready, or skips it, if all its needed tasks have ended. `hint` is the task whose end led to this call. A
-- task waits for one needed task at a time, so hints about other tasks are ignored.
local repaired_groups = {}
local function judge(id, hint)
  local task = KEYS[11] .. id
  local found = { fields(task, 'status', 'waitsFor', 'needs', 'when', 'attempt', 'linked', 'workflow', 'watches',
    'unapproved', 'group', 'unresolved', 'itemOf', 'parked') }
  if found[1] ~= 'PENDING' or not found[2] or hint and found[2] ~= hint then
    return
  elseif found[13] then
    redis.call('ZADD', KEYS[8], Time.now + Lanes.repair_after(id, 12 * Queue.LOOK_AGAIN), id)
    return
  elseif found[12] then
    -- The step of an item has judged `needs` and `when` (stage5/items.lua).
    found[3], found[4] = '[]', 'success'
  end
  if not hint then
    -- Most checks without a hint come too early, so first check only the task that this task waits for.
    local how, again = ended_as(found[2])
    if not how then
      redis.call('ZADD', KEYS[8], Time.now + Lanes.repair_after(id, again), id)
      return
    end
  end
  local verdict = verdict_on(found[3] or '[]')
  if not verdict then
    redis.call('ZADD', KEYS[8], Time.now, id)
    return
  end
  local causes, goes_on, again = verdict.causes, verdict.goes_on, verdict.again
  if found[12] and fields(KEYS[11] .. found[12], 'cancelRequested') then
    causes = { cancel = found[12] }
  end
  local runs = causes and RUNS[found[4] or 'success'](causes)
  if runs then
    goes_on, again = Archived.fetch_needs(id, verdict.needs, found[7]), Queue.LOOK_AGAIN
    needs_read = needs_read + ((goes_on or not found[7]) and #verdict.needs or 0)
  end
  if goes_on then
    if goes_on ~= found[2] then
      Needs.join(id, goes_on)
      redis.call('HSET', task, 'waitsFor', goes_on)
    end
    redis.call('ZADD', KEYS[8], Time.now + again, id)
    return
  end
  local reached = runs and found[7] and fields(task, 'reached')
  if reached and not Beginnings.ever_began(KEYS[11] .. reached) then
    runs, causes = false, { ok = reached, why = '%s never began' }
  elseif runs and found[10] then
    runs, causes = GroupPlaces.take_group_place(task, id, found[10], repaired_groups)
    if not (runs or causes) then
      return
    end
  end
  -- A task outside of a workflow stays in these sets, because a retry has no other way to find it.
  if found[7] then
    leave_needs(id, verdict)
  end
  redis.call('HDEL', task, 'waitsFor')
  redis.call('ZREM', KEYS[8], id)
  if runs then
    redis.call('RPUSH', task .. ':history', History.entry('judge', 'PENDING', 'PENDING', found[5], ''))
    if found[11] then
      return Steps.wait_for_server(id)
    end
    if found[9] then
      return Approvals.await_approval(id, task)
    end
    Deadlines.restart_deadline(KEYS[12], task, id)
    Queue.wait_in_turn(KEYS[8], KEYS[9], KEYS[10], id, Queue.turn(task))
  else
    skip(id, task, found[5], causes, found[6], found[8])
  end
end

-- Judges the tasks that wait for the tasks in tasks:ended. A task that is skipped here leaves a hint of its own.
local function follow_hints(limit)
  local looks = 0
  while looks < limit and needs_read < MOST_NEEDS do
    local ended = redis.call('LPOP', KEYS[13])
    if not ended then
      return
    end
    for _, id in ipairs(redis.pcall('SMEMBERS', KEYS[11] .. ended .. ':needed')) do
      judge(id, ended)
      looks = looks + 1
    end
    looks = looks + 1
  end
end

return { MOST_NEEDS = MOST_NEEDS, needs_read = needs_read, judge = judge, follow_hints = follow_hints }
