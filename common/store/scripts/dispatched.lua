-- dispatched: stores that a task was sent to its agent. SCHEDULED -> DISPATCHED, unless it has started.
-- Returns per task OK; SAME; FENCED: the epoch is old; STALE_ATTEMPT; STALE_STATE; TERMINAL; NOT_FOUND
local History = require 'lib.history'
local Leader = require 'lib.leader'
local Status = require 'lib.status'
local Watches = require 'lib.watches'

local newest_epoch, epoch = KEYS[8], ARGV[3]
local count = (#ARGV - 3) / 2
local function request(n)
  local key, history, id, attempt = KEYS[7 + 2 * n], KEYS[8 + 2 * n], ARGV[2 + 2 * n], ARGV[3 + 2 * n]
  return key, history, id, attempt
end

local is_stale_leader = Leader.reject_if_stale(newest_epoch, epoch)

local function mark_dispatched(key, history, id, attempt)
  if is_stale_leader then
    return 'FENCED'
  end
  local status, current_attempt, watches = hmget(key, 'status', 'attempt', 'watches')
  if not status then
    return 'NOT_FOUND'
  elseif Status.final[status] then
    return 'TERMINAL'
  elseif current_attempt ~= attempt then
    return 'STALE_ATTEMPT'
  elseif status == 'DISPATCHED' then
    return 'SAME'
  elseif status ~= 'SCHEDULED' then
    return 'STALE_STATE'
  end
  Status.move(id, key, 'SCHEDULED', 'DISPATCHED')
  redis.call('RPUSH', history, History.entry('dispatched', 'SCHEDULED', 'DISPATCHED', attempt, ''))
  if watches then
    Watches.wake(id, key, watches)
  end
  return 'OK'
end

local answers = {}
for n = 1, count do
  answers[n] = mark_dispatched(request(n))
end
return answers
