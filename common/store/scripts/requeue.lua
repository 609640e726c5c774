-- requeue: takes a task back from an agent that was lost while running it, or that never started it.
-- Reasons AGENT_LOST          only if the boot's lease has ended
--         STUCK
--         HANDED_BACK, MOVED  there was no free slot, so the task keeps its position in the queue
-- Returns per task {answer, status}
--         OK
--         SAME           it waits again already
--         FENCED         the epoch is old
--         STALE_ATTEMPT  the task has another attempt by now
--         STALE_STATE    the status has changed, the agent still has its lease, or the attempt may still run
--         TERMINAL, NOT_FOUND
local Attempts = require 'lib.attempts'
local Clock = require 'lib.clock'
local Ending = require 'lib.ending'
local FullStore = require 'lib.full_store'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Leader = require 'lib.leader'
local LostOutput = require 'lib.lost_output'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local newest_epoch, pending, wakeup, dead_tasks, cancelling = unpack(KEYS, 8, 12)
-- The epoch is '' if the agent itself calls. `max_lost` is how many agents may be lost with one task.
local epoch, max_lost = ARGV[3], tonumber(ARGV[4])
local FIELDS = { 'status', 'attempt', 'agent', 'boot', 'cancelRequested', 'lost', 'onAgentLost', 'linked', 'watches',
  unpack(Hooks.fields.requeue) }
local count = (#ARGV - 4) / 5
local function request(n)
  -- Returns the task, and its attempt as the caller has seen it.
  local key, history, lease, in_flight = unpack(KEYS, 9 + 4 * n, 12 + 4 * n)
  local id, attempt, status, boot, reason = unpack(ARGV, 5 * n, 5 * n + 4)
  return Status.read(id, key, history, FIELDS),
    { lease = lease, in_flight = in_flight, attempt = attempt, status = status, boot = boot, reason = reason }
end

local is_stale_leader = epoch ~= '' and Leader.reject_if_stale(newest_epoch, epoch)

-- Returns whether the boot of a task is lost, and how its processes ended, if the agent's next boot has stored that.
local function is_lost(task, lease)
  local boot, boot_before, proof = unpack(redis.call('HMGET', lease, 'boot', 'before', 'proof'))
  if boot == task.boot or task.status == 'RUNNING' and boot_before ~= task.boot and Clock.leases_in_doubt() then
    return false
  end
  return true, boot_before == task.boot and proof
end

-- Returns the time (ms) since which a task has been ready, or nothing if an agent has started it before.
local function ready_since(key)
  local created, due, started = hmget(key, 'createdAt', 'dueAt', 'startedAt')
  if (started or '') == '' then
    return math.max(created and Time.instant(created) or 0, due and Time.instant(due) or 0)
  end
end

-- Ends the attempt, if it is still as the caller expects. The task returns to the queue, fails or is cancelled.
local function requeue(task, expected)
  local id, key, status, reason = task.id, task.key, task.status, expected.reason
  if is_stale_leader then
    return { 'FENCED', '' }
  elseif not status then
    return { 'NOT_FOUND', '' }
  elseif Status.final[status] then
    return { 'TERMINAL', status }
  elseif task.attempt ~= expected.attempt then
    return { 'STALE_ATTEMPT', status }
  elseif status == 'PENDING' then
    return { 'SAME', status }
  elseif status ~= expected.status or task.boot ~= expected.boot then
    return { 'STALE_STATE', status }
  end
  local is_confirmed, proof = true, nil
  if reason == 'AGENT_LOST' then
    is_confirmed, proof = is_lost(task, expected.lease)
  end
  local release = is_confirmed and Hooks.try_release.attempt(task, expected)
  if not release then
    return { 'STALE_STATE', status }
  end

  local next_status, lost_count = Attempts.after_take_back(task, reason, max_lost, release.most_lost)
  if next_status == 'PENDING' then
    Status.move(id, key, status, next_status, 'lost', lost_count)
    Hooks.moved.back_to_queue(task)
    local keeps_position = reason == 'MOVED' or reason == 'HANDED_BACK'
    Queue.add_ready(pending, wakeup, id, hmget(key, 'priority'), keeps_position and ready_since(key) or nil)
  elseif next_status == 'CANCELLED' then
    Status.move(id, key, status, next_status, 'lost', lost_count, 'reason', 'CANCELLED', 'finishedAt', Time.stamp)
  else
    Status.move(id, key, status, next_status, 'lost', lost_count, 'reason', 'AGENT_LOST', 'finishedAt', Time.stamp,
      'exitCode', '', 'error', 'its agent was lost ' .. lost_count .. ' time(s); see its history' .. release.advice)
    Attempts.record_dead_task(dead_tasks, id, lost_count)
  end
  if status == 'RUNNING' then
    LostOutput.keep_output(task, Status.final[next_status])
  end
  -- Remove these entries only now. A full Redis checks only a script's first write, so that write must need memory.
  Attempts.remove_in_flight(expected.in_flight, id)
  if task.cancelRequested == '1' then
    redis.call('ZREM', cancelling, id)
  end
  local detail = ',"reason":' .. cjson.encode(reason) .. History.agent_json(task.agent, task.boot)
    .. (epoch ~= '' and ',"epoch":' .. epoch or '') .. (proof and ',"proof":' .. proof or '') .. release.detail
  redis.call('RPUSH', task.history, History.entry('requeue', status, next_status, task.attempt, detail))
  if task.linked then
    Ending.release_and_notify(key, id, next_status)
  end
  if task.watches then
    Watches.wake(id, key, task.watches, Status.final[next_status])
  end
  return { 'OK', next_status }
end

FullStore.allow_during_cancel()
local answers = {}
for n = 1, count do
  answers[n] = requeue(request(n))
end
return answers
