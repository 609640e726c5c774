-- cancel: sets waiting tasks to CANCELLED, and asks the agents of running ones to stop them.
-- KEYS    8 queue:pending  9 queue:delayed  10 the prefix of agents' keys  11 tasks:cancelling
--         then per task: hash, history
--         The task's hash has its agent, so the script builds the key of the agent's list of tasks.
-- ARGV    3 the prefix of the agents' control channels
--         then per task: id
-- Returns per task OK; REQUESTED: its agent will stop it; SAME: cancelled or requested before; TERMINAL; NOT_FOUND
--         In stage 5, REQUESTED is also the answer for an ended task whose descendants are cancelled. A call without
--         tasks cancels the next batch of such descendants.
local answers = {}
local k, items, paths = 12, 0, {}

local function cancel(task, history, id)
  local found = fields(task, 'status', 'attempt', 'cancelRequested', 'agent', 'linked', 'watches', 'unresolved', 'ancestry')
  local status, attempt = found[1], found[2]
  paths[id] = found[8]
  if not status then
    return 'NOT_FOUND'
  elseif status == 'CANCELLED' then
    return 'SAME'
  elseif final[status] then
    return 'TERMINAL'
  elseif found[7] == 'open' then
    for _, item in ipairs(found[3] and {} or stage5.items_to_cancel(id, items)) do
      items = items + 1
      cancel(space .. 'task:' .. item, space .. 'task:' .. item .. ':history', item)
    end
    return stage5.cancel_step(id, task)
  elseif status == 'RUNNING' then
    redis.call('PUBLISH', ARGV[3] .. found[4], id)
    if found[3] == '1' then
      return 'SAME'
    end
    redis.call('HSET', task, 'cancelRequested', 1, 'updatedAt', stamp)
    redis.call('ZADD', KEYS[11], now, id)
    redis.call('RPUSH', history, entry('cancel', status, status, attempt, ''))
    if found[6] then
      wake(id, task, found[6])
    end
    return 'REQUESTED'
  end
  redis.call('ZREM', KEYS[8], id)
  redis.call('ZREM', KEYS[9], id)
  if status ~= 'PENDING' then
    let_go(KEYS[10] .. (found[4] or '') .. ':tasks', id)
  end
  forget_result(task)
  move(id, task, status, 'CANCELLED', 'reason', 'CANCELLED', 'finishedAt', stamp)
  redis.call('RPUSH', history, entry('cancel', status, 'CANCELLED', attempt, ''))
  if found[5] then
    settle(task, id, 'CANCELLED')
  end
  if found[6] then
    wake(id, task, found[6], true)
  end
  return 'OK'
end

local family
for at = 4, #ARGV do
  local answer = cancel(KEYS[k], KEYS[k + 1], ARGV[at])
  if paths[ARGV[at]] and stage5.cancel_descendants(paths[ARGV[at]]) then
    family, answer = paths[ARGV[at]], answer == 'TERMINAL' and 'REQUESTED' or answer
  end
  answers[#answers + 1], k = answer, k + 2
end
if family or #ARGV == 3 then
  stage5.pass_cancels_on(cancel, family)
end
return answers
