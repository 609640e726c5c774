-- take_steps: takes steps that a task-manager has to look at, and opens the server steps that may start.
-- If the caller dies, `promote` brings them back after LOOK_AGAIN.
-- KEYS    8 steps:due  9 queue:delayed  10 steps:taken
--         The ids come from the store, so the script builds the keys of the tasks.
-- ARGV    3 the most steps to take  4 '1' to pass over the steps of large runs
-- Returns {how many are left, the ids, 1 if a large run has had this turn while other work is active, else 0}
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

-- Removes the next step from the queue, and returns it. Each run has a step near the front, because they take turns.
local function next_step()
  local only_small = ARGV[4] == '1'
  for _, id in ipairs(redis.call('ZRANGE', KEYS[8], 0, only_small and 9 or 0)) do
    if not only_small or lane_of(id) == 0 then
      redis.call('ZREM', KEYS[8], id)
      return id
    end
  end
end

-- Returns whether a task outside of large runs has just been created, or has just succeeded.
local function others_are_active()
  for key, within in pairs({ [space .. 'tasks:all'] = 200, [index.SUCCESS] = 100 }) do
    for _, id in ipairs(redis.call('ZRANGE', key, now, now - within, 'BYSCORE', 'REV', 'LIMIT', 0, 5)) do
      if lane_of(id) == 0 then
        return true
      end
    end
  end
end

-- Steps that become due meanwhile wait for this turn, so it is short: it has at most one server step, and drops or skips
-- at most BATCH tasks of cancelled runs.
local BATCH = 50
local taken, large = {}, false
for _ = 1, BATCH do
  local id = next_step()
  if not id then
    break
  end
  large = large or lane_of(id) > 0
  redis.call('SET', KEYS[10], now_text, 'PX', 600000)
  local task = space .. 'task:' .. id
  local status, waits, phase, cancelled, plan =
    unpack(fields(task, 'status', 'waitsFor', 'unresolved', 'cancelRequested', 'step'), 1, 5)
  if status == 'PENDING' and phase and not waits and (cancelled or not leave_to_cancel(id)) then
    redis.call('ZADD', KEYS[9], now + LOOK_AGAIN, id)
    if cancelled and skip_waiting_items(id, 'CANCELLED', settle, BATCH) then
      queue_step(id)
      break
    elseif (cancelled or not stopped) and (phase ~= 'ready' or open_step(id, task)) then
      taken[#taken + 1] = id
      if #taken == tonumber(ARGV[3]) or string.find(plan or '', '^{"kind"') then
        break
      end
    end
  end
end
return { redis.call('ZCARD', KEYS[8]), taken, large and others_are_active() and 1 or 0 }
