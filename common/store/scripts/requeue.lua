-- requeue: takes a task back from an agent that was lost while running it, or that never started it.
-- KEYS    8 leader:epoch  9 queue:pending  10 bell:pending  11 tasks:dead  12 tasks:cancelling
--         then per task: hash, history, the agent's lease, the agent's list of tasks
-- ARGV    3 epoch, or '' if the agent itself calls  4 how many agents may be lost with one task
--         then per task: id, attempt, status as the caller saw it, boot, reason
--         ('AGENT_LOST': only if the boot's lease has ended; 'STUCK'; 'HANDED_BACK' and 'MOVED': there was no free
--         slot, so the task keeps its place in the queue)
--         The agent's next boot stores in its lease how the processes of this boot ended, if known: 'before', 'proof'.
-- Returns per task {answer, status}
--         OK; SAME: it waits again already; FENCED: the epoch is old; STALE_ATTEMPT; STALE_STATE: the status has
--         changed, the agent still has its lease, or the attempt may still run (stage 5); TERMINAL; NOT_FOUND
local Attempts = require 'lib.attempts'
local Clock = require 'lib.clock'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Leader = require 'lib.leader'
local MaxLost = require 'stage5.max_lost'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Wait = require 'stage5.wait'
local Warnings = require 'stage5.warnings'
local Watches = require 'lib.watches'

local stale_term = ARGV[3] ~= '' and Leader.fenced(KEYS[8], ARGV[3])
local answers = {}
local k = 13

local function outcome(task, found, status, reason)
  local lost = tonumber(found[5]) or 0
  local own_limit = status == 'RUNNING' and MaxLost.max_lost(task)
  local charged = own_limit or reason == 'AGENT_LOST' and status == 'RUNNING'
  if charged then
    lost = lost + 1
  end
  if found[4] == '1' then
    return 'CANCELLED', lost
  elseif charged and (found[6] == 'fail' or lost >= (own_limit or tonumber(ARGV[4]))) then
    return 'FAILED', lost
  end
  return 'PENDING', lost
end

-- Returns the time (ms) since which a task has been ready, or nothing if an agent has started it before.
local function ready_since(task)
  local made, due, started = fields(task, 'createdAt', 'dueAt', 'startedAt')
  if (started or '') == '' then
    return math.max(made and Time.instant(made) or 0, due and Time.instant(due) or 0)
  end
end

local function requeue(task, history, lease, held, id, attempt, seen, boot, reason)
  if stale_term then
    return { 'FENCED', '' }
  end
  local found = { fields(task, 'status', 'attempt', 'boot', 'cancelRequested', 'lost', 'onAgentLost', 'agent', 'linked',
    'watches') }
  local status = found[1]
  if not status then
    return { 'NOT_FOUND', '' }
  elseif Status.final[status] then
    return { 'TERMINAL', status }
  elseif found[2] ~= attempt then
    return { 'STALE_ATTEMPT', status }
  elseif status == 'PENDING' then
    return { 'SAME', status }
  elseif status ~= seen or found[3] ~= boot then
    return { 'STALE_STATE', status }
  end
  local leased = reason == 'AGENT_LOST' and redis.call('HMGET', lease, 'boot', 'before', 'proof') or {}
  if leased[1] == boot then
    return { 'STALE_STATE', status }
  end
  if reason == 'AGENT_LOST' and status == 'RUNNING' and leased[2] ~= boot and Clock.leases_in_doubt() then
    return { 'STALE_STATE', status }
  end
  local released = Wait.release_of(task, id, lease, found[7], boot, reason, status == 'RUNNING' and found[6])
  if not released then
    return { 'STALE_STATE', status }
  end
  local after, lost = outcome(task, found, status, reason)
  local detail = ',"reason":' .. cjson.encode(reason) .. ',"agent":' .. cjson.encode(found[7])
    .. ',"boot":' .. cjson.encode(boot) .. (ARGV[3] ~= '' and ',"epoch":' .. ARGV[3] or '')
    .. (leased[2] == boot and leased[3] and ',"proof":' .. leased[3] or '') .. released
  if after == 'PENDING' then
    Status.move(id, task, status, after, 'lost', lost)
    if status == 'RUNNING' then
      Warnings.on_restart(task, found[7])
    end
    local keeps_turn = reason == 'MOVED' or reason == 'HANDED_BACK'
    Queue.ready(KEYS[9], KEYS[10], id, fields(task, 'priority'), keeps_turn and ready_since(task) or nil)
  elseif after == 'CANCELLED' then
    Status.move(id, task, status, after, 'lost', lost, 'reason', 'CANCELLED', 'finishedAt', Time.stamp)
  else
    Status.move(id, task, status, after, 'lost', lost, 'reason', 'AGENT_LOST', 'finishedAt', Time.stamp, 'exitCode', '',
      'error', MaxLost.with_max_lost(task, 'its agent was lost ' .. lost .. ' time(s); see its history', lost))
    Attempts.give_up(KEYS[11], id, lost)
  end
  -- Remove these entries only now. A full Redis checks only a script's first write, so that write must need memory.
  Attempts.let_go(held, id)
  if found[4] == '1' then
    redis.call('ZREM', KEYS[12], id)
  end
  redis.call('RPUSH', history, History.entry('requeue', status, after, attempt, detail))
  if found[8] then
    Ending.settle(task, id, after)
  end
  if found[9] then
    Watches.wake(id, task, found[9], Status.final[after])
  end
  return { 'OK', after }
end

for at = 5, #ARGV, 5 do
  answers[#answers + 1] = requeue(KEYS[k], KEYS[k + 1], KEYS[k + 2], KEYS[k + 3], unpack(ARGV, at, at + 4))
  k = k + 4
end
return answers
