-- take_steps: takes steps that a task-manager has to look at, and opens the server steps that may start. It also
-- passes cancels on to items and child runs.
-- If the caller dies, `promote` brings them back after RECHECK_MS.
-- The ids come from the store, so the script builds the keys of the tasks.
-- Returns {0 if there was nothing to do, the ids, 1 if a large run has had this turn while other work is active, else 0,
--         the runs that wait for begin_run.lua}
local Agents = require 'lib.agents'
local ApprovalRules = require 'stage5_ops.automation.approvals.scripts.approval_rules'
local Attempts = require 'lib.attempts'
local Cancel = require 'cancel'
local Cancels = require 'stage5_ops.automation.descendants.scripts.cancels'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local History = require 'lib.history'
local Items = require 'stage5_ops.automation.jobs.flows.scripts.items'
local Lanes = require 'stage5_ops.base.store.scripts.lanes'
local Queue = require 'lib.queue'
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Status = require 'lib.status'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Used = require 'stage5_ops.base.store.scripts.used'
local Watches = require 'lib.watches'
local Workflows = require 'lib.workflows'

local due_steps, delayed, last_taken = unpack(KEYS, 8, 10)
local limit, only_small = tonumber(ARGV[3]), ARGV[4] == '1' -- `only_small` passes over the steps of large runs.
local function cancel_request(ids)
  -- Returns the keys and arguments for cancel.lua, whose first argument is the last one of this script.
  local keys = { unpack(KEYS, 1, 7) }
  keys[8], keys[9], keys[10], keys[11] = space .. 'queue:pending', delayed, space .. 'agent:', space .. 'tasks:cancelling'
  for at, id in ipairs(ids) do
    keys[10 + 2 * at], keys[11 + 2 * at] = space .. 'task:' .. id, space .. 'task:' .. id .. ':history'
  end
  return keys, { ARGV[1], by, ARGV[5], unpack(ids) }
end

local stopped = Agents.on_hold()

-- Opens a server step unless something keeps it waiting. These are the checks of `assign`. Returns whether it is open.
local function open_step(id, task)
  local attempt, unapproved, job, due, expires, watches =
    hmget(task, 'attempt', 'unapproved', 'job', 'dueAt', 'expiresAt', 'watches')
  local may_need_approval = unapproved or job and Used.uses_approvals()
  if may_need_approval and ApprovalRules.keeps_waiting(id, unapproved) or Deadlines.too_late(nil, expires) then
    return false
  elseif (Time.instant(due or '') or Time.now) > Time.now then
    redis.call('ZADD', delayed, Time.instant(due), id)
    return false
  end
  attempt = Attempts.next_attempt(attempt)
  redis.call('HSET', task, 'unresolved', 'open', 'attempt', attempt, 'startedAt', Time.stamp, 'updatedAt', Time.stamp)
  local is_done = hmget(task, 'doneBy')
  if is_done then
    -- Another run has done its work, so this start must not count for rollbacks.
    redis.call('HSET', task, 'failedStart', Time.stamp)
  end
  redis.call('RPUSH', task .. ':history', History.entry('resolve', 'PENDING', 'PENDING', attempt,
    ',"opened":true' .. (is_done and ',"done":true' or '')))
  if watches then
    Watches.wake(id, task, watches)
  end
  return true
end

-- Removes the next step from the queue, and returns it. Each run has a step near the front, because they take turns.
local function next_step()
  for _, id in ipairs(redis.call('ZRANGE', due_steps, 0, only_small and 9 or 0)) do
    if not only_small or Lanes.lane_of(id) == 0 then
      redis.call('ZREM', due_steps, id)
      return id
    end
  end
end

-- Returns whether a task outside of large runs has just been created, or has just succeeded.
local function others_are_active()
  for key, within in pairs({ [space .. 'tasks:all'] = 200, [Status.index.SUCCESS] = 100 }) do
    for _, id in ipairs(redis.call('ZRANGE', key, Time.now, Time.now - within, 'BYSCORE', 'REV', 'LIMIT', 0, 5)) do
      if Lanes.lane_of(id) == 0 then
        return true
      end
    end
  end
end

-- Steps that become due meanwhile wait for this turn, so it is short: it has at most one server step, and drops, skips or
-- cancels about BATCH tasks of cancelled runs.
local BATCH, OPEN_AGAIN = 50, 30000
local work = 0

-- Cancels tasks in the name of whoever has cancelled the step with this hash.
local function cancel_for(step, ids)
  local own = History.author.json
  for _, text in ipairs(redis.call('LRANGE', step .. ':history', 0, -1)) do
    local event = decoded(text)
    History.author.json = event.verb == 'cancel' and cjson.encode(event.by) or History.author.json
  end
  Cancel.run(cancel_request(ids))
  History.author.json = own
end

-- Returns which of a child run's tasks to cancel in this turn, and whether more are left. Those with an agent never wait.
local function next_to_cancel(ids)
  local waits = redis.call('ZMSCORE', Status.index.PENDING, unpack(ids))
  local done = redis.call('ZMSCORE', Status.index.CANCELLED, unpack(ids))
  local chosen, size, more = {}, 0, false
  for at, id in ipairs(ids) do
    if waits[at] and size >= 2 * BATCH then
      more = true
    elseif not done[at] then
      local status, when, requested, items =
        hmget(space .. 'task:' .. id, 'status', 'when', 'cancelRequested', 'itemsMade')
      if Status.index[status] and not Status.final[status] and when ~= 'always' and requested ~= '1' then
        chosen[#chosen + 1], size = id, size + 1 + (tonumber(items or 0) or 0)
      end
    end
  end
  work = work + size
  return chosen, more
end

-- Passes the cancel of a step on to its child run, or ends the step if that run is CANCELLED. Returns false for the rare
-- cases that children.py decides: the run is gone, has ended otherwise, or waits for an approval.
local function cancel_child(id, task)
  local child, round = hmget(task, 'child', 'childRound')
  local key, ids = space .. 'workflow:' .. (child or ''), {}
  local parent, stub = hmget(key, 'parent', 'stub')
  if parent ~= id or stub or not (round and Steps.step_is(task, 'open', round)) then
    return false
  end
  for name in string.gmatch(Workflows.step_names(key), '%S+') do
    ids[#ids + 1] = child .. '.' .. name
  end
  work = work + #ids / 10
  local ended = Ends.workflow_end(child)
  if ended == 'CANCELLED' then
    Steps.end_step(id, task, ended, ended, '')
    return true
  elseif ended then
    return false
  end
  for _, asks in ipairs(redis.call('ZMSCORE', space .. 'approvals:waiting', unpack(ids))) do
    if asks then
      return false
    end
  end
  local chosen, more = next_to_cancel(ids)
  if chosen[1] then
    cancel_for(task, chosen)
  end
  redis.call('HSET', key, 'cancelled', 1)
  redis.call('ZADD', delayed, Time.now + OPEN_AGAIN, id)
  if more then
    Steps.queue_step(id)
  end
  return true
end

local taken, beginning, large = {}, {}, false
while work < BATCH do
  local id = next_step()
  if not id then
    break
  end
  large, work = large or Lanes.lane_of(id) > 0, work + 1
  redis.call('SET', last_taken, Time.now_text, 'PX', 600000)
  local task = space .. 'task:' .. id
  local status, waits, phase, cancelled, plan, behind, workflow =
    hmget(task, 'status', 'waitsFor', 'unresolved', 'cancelRequested', 'step', 'behind', 'workflow')
  if behind and not stopped and RunOrder.is_next(workflow) then
    beginning[1] = workflow
    break
  elseif status == 'PENDING' and phase and not waits and (cancelled or not Cancels.leave_to_cancel(id)) then
    redis.call('ZADD', delayed, Time.now + Queue.RECHECK_MS, id)
    if cancelled and Items.skip_waiting_items(id, 'CANCELLED', Ending.release_and_notify, BATCH) then
      Steps.queue_step(id)
      break
    end
    local for_manager = not stopped
    if cancelled then
      for_manager = not cancel_child(id, task)
    end
    if for_manager and (phase ~= 'ready' or open_step(id, task)) then
      taken[#taken + 1] = id
      if #taken == limit or string.find(plan or '', '^{"kind"') then
        break
      end
    end
  end
end
return { work > 0 and 1 or redis.call('ZCARD', due_steps), taken, large and others_are_active() and 1 or 0, beginning }
