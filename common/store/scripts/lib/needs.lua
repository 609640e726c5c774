-- Tasks that wait for the end of other tasks.
local Deadlines = require 'lib.deadlines'
local Hooks = require 'hooks'
local Queue = require 'lib.queue'
local Status = require 'lib.status'

-- Adds a task to those that are judged when `need` has ended. Returns the status of `need`, if it exists.
local function join(id, need)
  local needed = space .. 'task:' .. need
  local status = hmget(needed, 'status')
  if status then
    redis.call('HSET', needed, 'linked', 1)
    if redis.call('SADD', needed .. ':needed', id) == 1 and Status.final[status] then
      Hooks.changed.ended_task(need, needed)
    end
  end
  return status
end

-- Lets a PENDING task wait until all tasks in its field `needs` have ended. It waits for one needed task at a time, so
-- only the end of that task has to be followed. A task outside of a workflow joins the `needed` sets of all its needed
-- tasks, because that keeps them from being deleted.
local function wait_for_needs(task, id, needs, workflow)
  needs = decoded(needs)
  if needs[1] then
    Deadlines.suspend_deadline(task)
  end
  local status = nil
  for i = workflow and math.max(1, #needs) or 1, #needs do
    status = join(id, needs[i])
  end
  redis.call('HSET', task, 'waitsFor', needs[#needs] or '')
  if status and not Status.final[status] then
    Queue.check_rarely(id, Queue.RECHECK_MS)
  else
    -- The needed task has ended or is gone, so no hint may come any more. Check this task at once.
    Queue.check_now(id)
    Queue.send_wakeup('bell:needs')
  end
end

return { join = join, wait_for_needs = wait_for_needs }
