-- What the features of stage 5 have to change after the clock went back.

-- Lets the lease of a joined agent end after its length at the latest. Returns false for another lease.
local function reset_joined_lease(lease, agent)
  local length = tonumber(fields(lease, 'leaseMs')[1])
  if tonumber(redis.call('ZSCORE', space .. 'joined:leases', agent) or 0) > now + (length or 0) then
    redis.call('ZADD', space .. 'joined:leases', now + (length or 0), agent)
  end
  if length then
    shorten(lease, length)
  end
  return length ~= nil
end

-- `from` is the last known time before the step, and `lock` how many ms the owner of a lock has to renew it.
local function reset_timers(from, lock)
  shorten(space .. 'archive:lock', lock)
  shorten(space .. 'apply:lock', SMALL_STEP)
  make_due(space .. 'archive:failed', now)
  make_due(space .. 'late:watched', from - SMALL_STEP, 3 * SMALL_STEP)
  local queues = { '', ':0.3', ':0.6' }
  for _, project in ipairs(redis.call('SMEMBERS', space .. 'notifications:projects')) do
    queues[#queues + 1] = ':of:' .. project
  end
  for _, queue in ipairs(queues) do
    local key = space .. 'notifications:due' .. queue
    for _, id in ipairs(redis.call('ZRANGEBYSCORE', key, now + SMALL_STEP, '+inf')) do
      -- Not at once: a sender may have it now.
      redis.call('ZADD', key, now + 2 * lock, id)
    end
  end
  redis.call('ZREMRANGEBYSCORE', space .. 'late:reported', now + 1, '+inf')
end

-- Called when the times of a schedule count from `since` (s) again, so that they can be late again.
local function on_rewind(schedule, id, since)
  if fields(schedule, 'lateChecked')[1] then
    redis.call('HSET', schedule, 'lateChecked', since, 'lateNext', '', 'lateEntry', '')
    redis.call('ZADD', space .. 'late:watched', now_text, 'schedule:' .. id)
  end
end

-- Adds a run to the index of its job, as the newest one. Runs that were created at later times of the clock move before
-- it. The archive sorts by those times, so the job's field `movedRuns` has JSON: run -> {its place, its creation} (ms).
local MOST_MOVED = 10000
local function add_run(job, name)
  local key = space .. 'job:' .. job
  local later = redis.call('ZRANGEBYSCORE', key .. ':runs', '(' .. now_text, '+inf', 'LIMIT', 0, MOST_MOVED)
  if later[1] and #later < MOST_MOVED then
    local moved = decoded(fields(key, 'movedRuns')[1])
    for i, run in ipairs(later) do
      moved[run] = { now - 1 - #later + i, instant(fields(space .. run, 'createdAt')[1] or '') or 0 }
      redis.call('ZADD', key .. ':runs', moved[run][1], run)
    end
    redis.call('HSET', key, 'movedRuns', cjson.encode(moved))
  end
  redis.call('ZADD', key .. ':runs', now_text, name)
end
