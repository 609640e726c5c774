-- How the end of a task or an attempt affects other tasks. The field `linked` marks a task that may affect any.
local History = require 'lib.history'
local Hooks = require 'hooks'
local Limits = require 'lib.limits'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

-- Frees a task's slots of limits and, if it has ended, leaves a hint for the tasks that need it. Scripts call this
-- for each task with the field `linked` that leaves its agent or ends.
local function release_and_notify(key, id, after)
  local task = Status.read(id, key, nil, { 'limits', 'limitedBy', unpack(Hooks.fields.ending) })
  Hooks.ended.task(task, after)
  if task.limitedBy then
    redis.call('ZREM', space .. 'limit:' .. task.limitedBy .. ':waiting', id)
    redis.call('HDEL', key, 'limitedBy')
  end
  for name in pairs(task.limits and decoded(task.limits) or {}) do
    if redis.call('SREM', space .. 'limit:' .. name, id) == 1 then
      Limits.wake_next(space .. 'limit:' .. name)
    end
  end
  Hooks.ended.places(task, after)
  if Status.final[after] and redis.call('EXISTS', key .. ':needed') == 1 then
    -- This is only a hint: `judge` reads the status of the needed tasks itself.
    redis.call('RPUSH', space .. 'tasks:ended', id)
    Queue.send_wakeup('bell:needs')
  end
end

-- Sets a task that missed its start deadline to FAILED. Every script that finds such a task calls this.
local function expire(id, task, history, before, attempt, expires_at, why)
  Status.move(id, task, before, 'FAILED', 'reason', 'EXPIRED', 'finishedAt', Time.stamp,
    'error', (why or 'it had not started by ') .. expires_at)
  redis.call('RPUSH', history, History.entry('expire', before, 'FAILED', attempt, ',"reason":"EXPIRED"'))
  local linked, watches = hmget(task, 'linked', 'watches')
  if linked then
    release_and_notify(task, id, 'FAILED')
  end
  if watches then
    Watches.wake(id, task, watches, true)
  end
end

return { release_and_notify = release_and_notify, expire = expire }
