-- take_steps: takes steps that a task-manager has to look at, and opens the server steps that may start.
-- If the caller dies, `promote` brings them back after LOOK_AGAIN.
-- KEYS    8 steps:due  9 queue:delayed
--         The ids come from the store, so the script builds the keys of the tasks.
-- ARGV    3 the most steps to take
-- Returns {how many are left, the ids}
local stopped = on_hold()

-- Opens a server step unless something keeps it waiting. These are the checks of `assign`. Returns whether it is open.
local function open_step(id, task)
  local attempt, unapproved, job, due, expires, watches =
    unpack(fields(task, 'attempt', 'unapproved', 'job', 'dueAt', 'expiresAt', 'watches'), 1, 6)
  if keeps_waiting(id, unapproved, job) or too_late(nil, expires) then
    return false
  elseif (instant(due or '') or now) > now then
    redis.call('ZADD', KEYS[9], instant(due), id)
    return false
  end
  attempt = next_attempt(attempt)
  redis.call('HSET', task, 'unresolved', 'open', 'attempt', attempt, 'startedAt', stamp, 'updatedAt', stamp)
  redis.call('RPUSH', task .. ':history', entry('resolve', 'PENDING', 'PENDING', attempt, ',"opened":true'))
  if watches then
    wake(id, task, watches)
  end
  return true
end

local popped, taken = redis.call('ZPOPMIN', KEYS[8], ARGV[3]), {}
for i = 1, #popped, 2 do
  local id = popped[i]
  local task = space .. 'task:' .. id
  local status, waits, phase, cancelled = unpack(fields(task, 'status', 'waitsFor', 'unresolved', 'cancelRequested'), 1, 4)
  if status == 'PENDING' and phase and not waits then
    redis.call('ZADD', KEYS[9], now + LOOK_AGAIN, id)
    if (cancelled or not stopped) and (phase ~= 'ready' or open_step(id, task)) then
      taken[#taken + 1] = id
    end
  end
end
return { redis.call('ZCARD', KEYS[8]), taken }
