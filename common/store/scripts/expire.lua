-- expire: sets waiting tasks that missed their start deadline to FAILED.
-- KEYS    8 tasks:expiring  9 queue:pending  10 queue:delayed  11 the prefix of task hashes
--         Which tasks are late is not known beforehand, so the script builds the keys of hashes and histories.
-- ARGV    3 the most tasks to check
-- Returns {how many failed, how many were checked}
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local Status = require 'lib.status'
local Time = require 'lib.time'

local AGAIN = 2000
local late = redis.call('ZRANGEBYSCORE', KEYS[8], '-inf', Time.now, 'LIMIT', 0, tonumber(ARGV[3]))
local gone = 0

local function look(id)
  local task = KEYS[11] .. id
  local found = { fields(task, 'status', 'attempt', 'taskId', 'startedAt', 'expiresAt') }
  local status, attempt = found[1], Attempts.last_attempt(id, found[3], found[2])
  local before_start = status == 'PENDING' or Status.begin[status]
  local at = attempt and before_start and Deadlines.deadline(found[4], found[5])
  if at and at > Time.now then
    redis.call('ZADD', KEYS[8], at, id)
  elseif at and Status.begin[status] then
    -- Its agent may have started it. It expires at the start gate, or when it is taken back.
    redis.call('ZADD', KEYS[8], Time.now + AGAIN, id)
  else
    if at then
      redis.call('ZREM', KEYS[9], id)
      redis.call('ZREM', KEYS[10], id)
      Ending.expire(id, task, task .. ':history', status, attempt, found[5])
      gone = gone + 1
    end
    redis.call('ZREM', KEYS[8], id)
  end
end

for _, id in ipairs(late) do
  look(id)
end
return { gone, #late }
