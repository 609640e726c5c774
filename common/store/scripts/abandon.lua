-- abandon: fails waiting tasks that only a lost agent could run. PENDING -> FAILED.
-- Returns per task: OK; STALE_STATE: it does not wait any more; FENCED: old term; NOT_FOUND.
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Leader = require 'lib.leader'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local newest_epoch, pending, delayed = unpack(KEYS, 8, 10)
local epoch = ARGV[3]
local count = (#ARGV - 3) / 2
local function request(n)
  local task, history = unpack(KEYS, 9 + 2 * n, 10 + 2 * n)
  local id, agent = unpack(ARGV, 2 + 2 * n, 3 + 2 * n)
  return task, history, id, agent
end

local is_stale_leader = Leader.reject_if_stale(newest_epoch, epoch)

local function abandon(task, history, id, agent)
  if is_stale_leader then
    return 'FENCED'
  end
  local status, attempt, linked, watches = hmget(task, 'status', 'attempt', 'linked', 'watches')
  if status ~= 'PENDING' then
    return status and 'STALE_STATE' or 'NOT_FOUND'
  end
  redis.call('ZREM', pending, id)
  redis.call('ZREM', delayed, id)
  Status.move(id, task, status, 'FAILED', 'reason', 'AGENT_LOST', 'finishedAt', Time.stamp, 'error',
    'only ' .. agent .. ' could run it, and that is gone')
  redis.call('RPUSH', history, History.entry('expire', status, 'FAILED', attempt, ',"reason":"AGENT_LOST"'))
  if linked then
    Ending.release_and_notify(task, id, 'FAILED')
  end
  if watches then
    Watches.wake(id, task, watches, true)
  end
  return 'OK'
end

local answers = {}
for n = 1, count do
  answers[n] = abandon(request(n))
end
return answers
