-- The items of steps with `forEach` (stage5_ops/automation/jobs/flows/items.py). An item has the id of its step in `itemOf`.
-- A step ends after its items, and runs again with each of them.
local Attempts = require 'lib.attempts'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local History = require 'lib.history'
local Status = require 'lib.status'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

-- Returns whether an item waits: it is not with an agent, and has not started a child run.
local function item_waits(id)
  local status, phase = hmget(space .. 'task:' .. id, 'status', 'unresolved')
  return status == 'PENDING' and phase ~= 'open'
end

-- Cancels the items of a step that have a slot. Once a `call` of cancel.lua has cancelled 100 items, those that wait
-- are left out. They can't start, and `take_steps` skips them in batches.
local function cancel_items(step, call)
  local _, placed = Groups.group_keys(step)
  local ids = {}
  call.items = call.items or 0
  for _, id in ipairs(redis.call('SMEMBERS', placed)) do
    ids[#ids + 1] = (call.items + #ids < 100 or not item_waits(id)) and id or nil
  end
  for _, id in ipairs(ids) do
    call.items = call.items + 1
    call.cancel(space .. 'task:' .. id, space .. 'task:' .. id .. ':history', id)
  end
end

-- Returns the ids of the items that run again with their step: those that did not succeed, or with `all` every one.
local function items_to_retry(step, all)
  local ids = {}
  for number = 0, (hmget(space .. 'task:' .. step, 'itemsMade') or 0) - 1 do
    local status = hmget(space .. 'task:' .. step .. '.' .. number, 'status')
    ids[#ids + 1] = Status.final[status] and (all or status ~= 'SUCCESS') and step .. '.' .. number or nil
  end
  return ids
end

-- Returns these retried tasks with the items of the steps among them, and with the ended steps of the items. Returns
-- nothing if the step of an item is being cancelled, or was deleted.
local function with_items_and_steps(ids)
  local found, seen = {}, {}
  local function add(id)
    found[#found + 1], seen[id] = not seen[id] and id or nil, true
  end
  for _, id in ipairs(ids) do
    local step, made = hmget(space .. 'task:' .. id, 'itemOf', 'itemsMade')
    if step then
      local status, cancelled = hmget(space .. 'task:' .. step, 'status', 'cancelRequested')
      if Status.final[status] then
        add(step)
      elseif cancelled or not status then
        return
      end
    end
    add(id)
    for _, item in ipairs(made and items_to_retry(id) or {}) do
      add(item)
    end
  end
  return found
end

-- Adds the items of the steps among the followers of a retry. A clean-up runs again with all of its items, and so
-- does a step in the set `afresh`.
local function add_following_items(followers, afresh)
  for i = 1, #followers do
    local step = followers[i].id
    local made, when = hmget(space .. 'task:' .. step, 'itemsMade', 'when')
    for _, item in ipairs(made and items_to_retry(step, afresh[step] or when == 'always' or when == 'failure') or {}) do
      followers[#followers + 1], afresh[item] = { id = item, follows = step }, afresh[step]
    end
  end
end

-- Called when an item is retried. Unless its step is open, the item is `parked`: the step has to check first that its
-- list is still the same, and may need an approval.
local function on_item_retry(task, step)
  local status, phase = hmget(space .. 'task:' .. step, 'status', 'unresolved')
  if status == 'PENDING' and phase == 'open' then
    redis.call('HDEL', task, 'parked')
    Steps.wake_step(step)
  else
    redis.call('HSET', task, 'parked', 1)
  end
end

-- Skips the waiting items of a step that has ended or is being cancelled, or `most` of them. Returns whether more may be
-- left. `on_ended` is `Ending.release_and_notify`.
local function skip_waiting_items(step, after, on_ended, most)
  local cause = hmget(space .. 'task:' .. step, 'cause') or (after == 'FAILED' and 'failure ' or 'cancel ') .. step
  local why, skipped = step .. (after == 'FAILED' and ' failed' or ' was cancelled'), 0
  local held, placed = Groups.group_keys(step)
  for _, ids in ipairs({ redis.call('ZREVRANGE', held, 0, most or -1), most and redis.call('SMEMBERS', placed) }) do
    for _, id in ipairs(ids) do
      if skipped == most then
        return true
      elseif item_waits(id) then
        local task = space .. 'task:' .. id
        local attempt, watches, unjudged = hmget(task, 'attempt', 'watches', 'held')
        redis.call('ZREM', space .. 'queue:pending', id)
        redis.call('ZREM', space .. 'queue:delayed', id)
        redis.call('HDEL', task, 'waitsFor', 'parked')
        Attempts.forget_result(task)
        Status.move(id, task, 'PENDING', 'CANCELLED', 'reason', 'SKIPPED', 'error', 'skipped: ' .. why, 'cause', cause,
          'finishedAt', Time.stamp)
        redis.call('RPUSH', task .. ':history', History.entry(unjudged and 'judge' or 'cancel', 'PENDING', 'CANCELLED',
          attempt, ',"reason":"SKIPPED","because":' .. cjson.encode(why)))
        on_ended(task, id, 'CANCELLED')
        if watches then
          Watches.wake(id, task, watches, true)
        end
        skipped = skipped + 1
      end
    end
  end
end

return {
  cancel_items = cancel_items, with_items_and_steps = with_items_and_steps, add_following_items = add_following_items,
  on_item_retry = on_item_retry, skip_waiting_items = skip_waiting_items,
}
