-- expire: sets waiting tasks that missed their start deadline to FAILED.
-- Which tasks are late is not known beforehand, so the script builds the keys of hashes and histories.
-- Returns {how many failed, how many were checked}
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local Status = require 'lib.status'
local Time = require 'lib.time'

local expiring, pending, delayed, task_prefix = unpack(KEYS, 8, 11)
local limit = tonumber(ARGV[3])
local AGAIN = 2000

local late = redis.call('ZRANGEBYSCORE', expiring, '-inf', Time.now, 'LIMIT', 0, limit)
local failed = 0
for _, id in ipairs(late) do
  local task = task_prefix .. id
  local status, stored_attempt, stored_id, started_at, expires_at =
    hmget(task, 'status', 'attempt', 'taskId', 'startedAt', 'expiresAt')
  local attempt = Attempts.last_attempt(id, stored_id, stored_attempt)
  local before_start = status == 'PENDING' or Status.startable[status]
  local at = attempt and before_start and Deadlines.deadline(started_at, expires_at)
  if at and at > Time.now then
    redis.call('ZADD', expiring, at, id)
  elseif at and Status.startable[status] then
    -- Its agent may have started it. It expires at the start gate, or when it is taken back.
    redis.call('ZADD', expiring, Time.now + AGAIN, id)
  else
    if at then
      redis.call('ZREM', pending, id)
      redis.call('ZREM', delayed, id)
      Ending.expire(id, task, task .. ':history', status, attempt, expires_at)
      failed = failed + 1
    end
    redis.call('ZREM', expiring, id)
  end
end
return { failed, #late }
