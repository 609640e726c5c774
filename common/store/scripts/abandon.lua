-- abandon: fails waiting tasks that only a lost agent could run. PENDING -> FAILED.
-- KEYS  8 leader:epoch  9 queue:pending  10 queue:delayed, then per task: hash, history
-- ARGV  3 epoch, then per task: id, agent
-- Returns per task: OK; STALE_STATE: it does not wait any more; FENCED: old term; NOT_FOUND.
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Leader = require 'lib.leader'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local stale_term = Leader.fenced(KEYS[8], ARGV[3])
local answers = {}
local k = 11

local function abandon(task, history, id, agent)
  if stale_term then
    return 'FENCED'
  end
  local status, attempt, linked, watches = fields(task, 'status', 'attempt', 'linked', 'watches')
  if status ~= 'PENDING' then
    return status and 'STALE_STATE' or 'NOT_FOUND'
  end
  redis.call('ZREM', KEYS[9], id)
  redis.call('ZREM', KEYS[10], id)
  Status.move(id, task, status, 'FAILED', 'reason', 'AGENT_LOST', 'finishedAt', Time.stamp, 'error',
    'only ' .. agent .. ' could run it, and that is gone')
  redis.call('RPUSH', history, History.entry('expire', status, 'FAILED', attempt, ',"reason":"AGENT_LOST"'))
  if linked then
    Ending.settle(task, id, 'FAILED')
  end
  if watches then
    Watches.wake(id, task, watches, true)
  end
  return 'OK'
end

for at = 4, #ARGV, 2 do
  answers[#answers + 1] = abandon(KEYS[k], KEYS[k + 1], ARGV[at], ARGV[at + 1])
  k = k + 2
end
return answers
