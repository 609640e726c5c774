-- The time by which a task must have started.
local Hooks = require 'hooks'
local Time = require 'lib.time'

-- Stores the start deadline of a task, if its request has one: `startBy` is a time, `startWithin` counts seconds from
-- when the task is due. With `again`, for a retried task, a `startBy` in the past no longer applies.
local function set_deadline(expiring, task, id, again)
  local start_by, within, due, is_paused = hmget(task, 'startBy', 'startWithin', 'dueAt', Hooks.fields.pauses_deadline)
  local at = start_by and Time.instant(start_by)
  if tonumber(within) and not is_paused then
    at = math.max(Time.now, due and Time.instant(due) or 0) + math.floor(within * 1000)
  end
  if at and not (again and at <= Time.now) then
    redis.call('HSET', task, 'expiresAt', Time.iso(at))
    redis.call('ZADD', expiring, at, id)
  elseif again then
    redis.call('HDEL', task, 'expiresAt')
  end
end

-- Stops `startWithin` while a task could not start anyway.
local function suspend_deadline(task)
  if hmget(task, 'startWithin') then
    redis.call('HDEL', task, 'expiresAt')
  end
end

-- Lets `startWithin` count from now. `startBy` is left as it is, because a retry may have lifted it.
local function restart_deadline(expiring, task, id)
  if hmget(task, 'startWithin') then
    set_deadline(expiring, task, id)
  end
end

-- Returns the start deadline of a task in ms, or nil if it has none or has started already.
local function deadline(started_at, expires_at)
  return expires_at and (started_at or '') == '' and Time.instant(expires_at)
end

-- Returns whether a task has missed its start deadline.
local function too_late(started_at, expires_at)
  local at = deadline(started_at, expires_at)
  return at and at <= Time.now
end

return {
  set_deadline = set_deadline, suspend_deadline = suspend_deadline, restart_deadline = restart_deadline,
  deadline = deadline, too_late = too_late,
}
