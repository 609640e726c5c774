-- cancel: sets waiting tasks to CANCELLED, and asks the agents of running ones to stop them.
-- KEYS    8 queue:pending  9 queue:delayed  10 the prefix of agents' keys  11 tasks:cancelling
--         then per task: hash, history
--         The task's hash has its agent, so the script builds the key of the agent's list of tasks.
-- ARGV    3 the prefix of the agents' control channels
--         then per task: id
-- Returns per task OK; REQUESTED: its agent will stop it; SAME: cancelled or requested before; TERMINAL; NOT_FOUND
--         In stage 5, REQUESTED is also the answer for an ended task whose descendants are cancelled. A call without
--         tasks cancels the next batch of such descendants.
local Attempts = require 'lib.attempts'
local Descendants = require 'stage5.descendants'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Items = require 'stage5.items'
local Status = require 'lib.status'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local answers = {}
local k, items, paths = 12, 0, {}

local function cancel(task, history, id)
  local found = { fields(task, 'status', 'attempt', 'cancelRequested', 'agent', 'linked', 'watches', 'unresolved', 'ancestry') }
  local status, attempt = found[1], found[2]
  paths[id] = found[8]
  if not status then
    return 'NOT_FOUND'
  elseif status == 'CANCELLED' then
    return 'SAME'
  elseif Status.final[status] then
    return 'TERMINAL'
  elseif found[7] == 'open' then
    for _, item in ipairs(found[3] and {} or Items.items_to_cancel(id, items)) do
      items = items + 1
      cancel(space .. 'task:' .. item, space .. 'task:' .. item .. ':history', item)
    end
    return Steps.cancel_step(id, task)
  elseif status == 'RUNNING' then
    redis.call('PUBLISH', ARGV[3] .. found[4], id)
    if found[3] == '1' then
      return 'SAME'
    end
    redis.call('HSET', task, 'cancelRequested', 1, 'updatedAt', Time.stamp)
    redis.call('ZADD', KEYS[11], Time.now, id)
    redis.call('RPUSH', history, History.entry('cancel', status, status, attempt, ''))
    if found[6] then
      Watches.wake(id, task, found[6])
    end
    return 'REQUESTED'
  end
  redis.call('ZREM', KEYS[8], id)
  redis.call('ZREM', KEYS[9], id)
  if status ~= 'PENDING' then
    Attempts.let_go(KEYS[10] .. (found[4] or '') .. ':tasks', id)
  end
  Attempts.forget_result(task)
  Status.move(id, task, status, 'CANCELLED', 'reason', 'CANCELLED', 'finishedAt', Time.stamp)
  redis.call('RPUSH', history, History.entry('cancel', status, 'CANCELLED', attempt, ''))
  if found[5] then
    Ending.settle(task, id, 'CANCELLED')
  end
  if found[6] then
    Watches.wake(id, task, found[6], true)
  end
  return 'OK'
end

local family
for at = 4, #ARGV do
  local answer = cancel(KEYS[k], KEYS[k + 1], ARGV[at])
  if paths[ARGV[at]] and Descendants.cancel_descendants(paths[ARGV[at]]) then
    family, answer = paths[ARGV[at]], answer == 'TERMINAL' and 'REQUESTED' or answer
  end
  answers[#answers + 1], k = answer, k + 2
end
if family or #ARGV == 3 then
  Descendants.pass_cancels_on(cancel, family)
end
return answers
