-- Included after the prelude: how a task affects other tasks. When a task has ended, the tasks that need it are judged,
-- which means that they become ready or are skipped. When a task leaves its agent, its places under limits become free.
-- The field `linked` marks a task that may affect others. Only the store knows which tasks are affected, so these
-- functions build their keys.

-- Decodes a field that is JSON. Returns an empty table if the field is missing or invalid.
local function decoded(text)
  local sound, value = pcall(cjson.decode, text or '')
  return sound and type(value) == 'table' and value or {}
end

-- Wakes whoever waits for this bell. One element is enough.
local function ring(bell)
  if redis.call('LLEN', space .. bell) == 0 then
    redis.call('LPUSH', space .. bell, 1)
  end
end

-- Adds a task to those that are judged when `need` has ended. Returns the status of `need`, if it exists.
local function join(id, need)
  local needed = space .. 'task:' .. need
  local status = fields(needed, 'status')[1]
  if status then
    redis.call('HSET', needed, 'linked', 1)
    if redis.call('SADD', needed .. ':needed', id) == 1 and final[status] then
      stage5.queue_for_archive(need, needed)
    end
  end
  return status
end

-- Lets a PENDING task wait until all tasks in its field `needs` have ended. It waits for one needed task at a time, so
-- only the end of that task has to be followed. A task outside of a workflow joins the `needed` sets of all its needed
-- tasks, because that keeps them from being deleted.
local function wait_for_needs(delayed, task, id, needs, workflow)
  needs = decoded(needs)
  local status = nil
  for i = workflow and math.max(1, #needs) or 1, #needs do
    status = join(id, needs[i])
  end
  redis.call('HSET', task, 'waitsFor', needs[#needs] or '')
  if status and not final[status] then
    redis.call('ZADD', delayed, now + stage5.repair_after(id, LOOK_AGAIN), id)
  else
    -- The needed task has ended or is gone, so no hint may come any more. Check this task at once.
    redis.call('ZADD', delayed, now, id)
    ring('bell:needs')
  end
end

-- Takes a place under each limit of a task that is about to be given to an agent. If a limit has no free place, the
-- task takes no place and waits in that limit's queue, with its turn. Returns whether the task may be given out.
local function take_places(task, id, limits, its_turn)
  limits = decoded(limits)
  for key, most in pairs(limits) do
    local limit = space .. 'limit:' .. key
    if redis.call('SCARD', limit) >= (tonumber(most) or 1) and redis.call('SISMEMBER', limit, id) == 0 then
      redis.call('HSET', task, 'limitedBy', key)
      redis.call('ZADD', limit .. ':waiting', its_turn, id)
      redis.call('ZADD', space .. 'queue:delayed', now + LOOK_AGAIN, id)
      return false
    end
  end
  for key in pairs(limits) do
    redis.call('SADD', space .. 'limit:' .. key, id)
  end
  return true
end

-- Makes the task ready that has waited longest for a place under this limit.
local function next_in_limit(limit)
  while true do
    local first = redis.call('ZPOPMIN', limit .. ':waiting')
    if #first == 0 then
      return
    end
    local task = space .. 'task:' .. first[1]
    local found = fields(task, 'status', 'limitedBy')
    if found[1] == 'PENDING' and found[2] and limit == space .. 'limit:' .. found[2] then
      redis.call('HDEL', task, 'limitedBy')
      redis.call('ZREM', space .. 'queue:delayed', first[1])
      ready_at(space .. 'queue:pending', space .. 'bell:pending', first[1], first[2])
      return
    end
  end
end

-- Frees a task's places under limits and, if it has ended, leaves a hint for the tasks that need it. Scripts call this
-- for each task with the field `linked` that leaves its agent or ends.
local function settle(task, id, after)
  local found = fields(task, 'limits', 'limitedBy', 'notify', 'notifies', 'approval', 'group', 'itemsMade', 'followed',
    'ancestry')
  if found[9] and final[after] then
    redis.call('ZREM', space .. 'descendants:open', found[9] .. ' ' .. id) -- see stage5/descendants.lua
  end
  if after == 'FAILED' and fields(task, 'allowFailure')[1] then
    stage5.allow_failure(task, id)
  end
  if found[7] then
    stage5.skip_waiting_items(id, after, settle)
  end
  if final[after] then
    stage5.on_end(task, id, after, found[3], found[4], found[5], found[8])
  end
  if found[2] then
    redis.call('ZREM', space .. 'limit:' .. found[2] .. ':waiting', id)
    redis.call('HDEL', task, 'limitedBy')
  end
  for key in pairs(found[1] and decoded(found[1]) or {}) do
    if redis.call('SREM', space .. 'limit:' .. key, id) == 1 then
      next_in_limit(space .. 'limit:' .. key)
    end
  end
  if found[6] then
    stage5.leave_group(task, id, after, found[6], settle)
  end
  if final[after] and redis.call('EXISTS', task .. ':needed') == 1 then
    -- This is only a hint: `judge` reads the status of the needed tasks itself.
    redis.call('RPUSH', space .. 'tasks:ended', id)
    ring('bell:needs')
  end
end

-- Sets a task that missed its start deadline to FAILED. Every script that finds such a task calls this.
local function expire(id, task, history, before, attempt, expires_at, why)
  move(id, task, before, 'FAILED', 'reason', 'EXPIRED', 'finishedAt', stamp,
    'error', (why or 'it had not started by ') .. expires_at)
  redis.call('RPUSH', history, entry('expire', before, 'FAILED', attempt, ',"reason":"EXPIRED"'))
  local found = fields(task, 'linked', 'watches')
  if found[1] then
    settle(task, id, 'FAILED')
  end
  if found[2] then
    wake(id, task, found[2], true)
  end
end
