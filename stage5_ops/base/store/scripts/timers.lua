-- What the features of stage 5 have to change after the clock went back.
local Clock = require 'lib.clock'
local Time = require 'lib.time'

-- Lets the lease of a joined agent end after its length at the latest. Returns false for another lease.
local function reset_joined_lease(lease, agent)
  local length = tonumber(hmget(lease, 'leaseMs'))
  if tonumber(redis.call('ZSCORE', space .. 'joined:leases', agent) or 0) > Time.now + (length or 0) then
    redis.call('ZADD', space .. 'joined:leases', Time.now + (length or 0), agent)
  end
  if length then
    Clock.shorten(lease, length)
  end
  return length ~= nil
end

-- `from` is the last known time before the step, and `lock` how many ms the owner of a lock has to renew it.
local function reset_timers(from, lock)
  Clock.shorten(space .. 'archive:lock', lock)
  Clock.shorten(space .. 'apply:lock', Clock.SMALL_STEP)
  Clock.make_due(space .. 'archive:failed', Time.now)
  Clock.make_due(space .. 'late:watched', from - Clock.SMALL_STEP, 3 * Clock.SMALL_STEP)
  local queues = { 'due' }
  for _, project in ipairs(redis.call('SMEMBERS', space .. 'notifications:projects')) do
    queues[#queues + 1] = 'due:of:' .. project
  end
  for _, project in ipairs(redis.call('SMEMBERS', space .. 'notifications:sending')) do
    queues[#queues + 1] = 'next:' .. project
  end
  for _, queue in ipairs(queues) do
    local key = space .. 'notifications:' .. queue
    for _, id in ipairs(redis.call('ZRANGEBYSCORE', key, Time.now + Clock.SMALL_STEP, '+inf')) do
      -- Not at once: a sender may have it now.
      redis.call('ZADD', key, Time.now + 2 * lock, id)
    end
  end
  redis.call('ZREMRANGEBYSCORE', space .. 'late:reported', Time.now + 1, '+inf')
end

-- Called when the times of a schedule count from the time `last` again, so that they can be late again.
local function on_rewind(schedule, id, last)
  if hmget(schedule, 'lateChecked') then
    local since = string.format('%.0f', Time.instant((string.gsub(last, 'Z$', '.000Z'))) / 1000)
    redis.call('HSET', schedule, 'lateChecked', since, 'lateNext', '', 'lateEntry', '')
    redis.call('ZADD', space .. 'late:watched', Time.now_text, 'schedule:' .. id)
  end
end

return { reset_joined_lease = reset_joined_lease, reset_timers = reset_timers, on_rewind = on_rewind }
