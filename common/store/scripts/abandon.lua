-- abandon: fails waiting tasks that only a lost agent could run. PENDING -> FAILED.
-- KEYS  8 leader:epoch  9 queue:pending  10 queue:delayed, then per task: hash, history
-- ARGV  3 epoch, then per task: id, agent
-- Returns per task: OK; STALE_STATE: it does not wait any more; FENCED: old term; NOT_FOUND.
local stale_term = fenced(KEYS[8], ARGV[3])
local answers = {}
local k = 11

local function abandon(task, history, id, agent)
  if stale_term then
    return 'FENCED'
  end
  local status, attempt, linked, watches = unpack(fields(task, 'status', 'attempt', 'linked', 'watches'), 1, 4)
  if status ~= 'PENDING' then
    return status and 'STALE_STATE' or 'NOT_FOUND'
  end
  redis.call('ZREM', KEYS[9], id)
  redis.call('ZREM', KEYS[10], id)
  move(id, task, status, 'FAILED', 'reason', 'AGENT_LOST', 'finishedAt', stamp, 'error',
    'only ' .. agent .. ' could run it, and that is gone')
  redis.call('RPUSH', history, entry('expire', status, 'FAILED', attempt, ',"reason":"AGENT_LOST"'))
  if linked then
    settle(task, id, 'FAILED')
  end
  if watches then
    wake(id, task, watches, true)
  end
  return 'OK'
end

for at = 4, #ARGV, 2 do
  answers[#answers + 1] = abandon(KEYS[k], KEYS[k + 1], ARGV[at], ARGV[at + 1])
  k = k + 2
end
return answers
