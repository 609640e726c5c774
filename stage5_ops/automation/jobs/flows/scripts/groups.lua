-- Groups: the tasks `<group>.0`, `<group>.1`, ... of a step with `atOnce`, `stopAfter` or `forEach`.
-- A member that has not ended is in one of two sets, so nothing is left of a group that has ended:
--   group:<group>:held    it has no slot yet, and has the field `held`. `judge` gives out slots by number.
--   group:<group>:placed  it has a slot, which it keeps between its attempts.
-- The hash of the workflow has `failures:<step>`, and `stoppedBy:<step>` once there are too many.
-- A list in `atOnce` gives each member the field `waves`. "1 4" means: member 0, then 1 to 3, then the rest under `atOnce`.
-- A member gets no slot until all earlier waves have succeeded. `passed:<step>` counts the first members that have.
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local History = require 'lib.history'
local Needs = require 'lib.needs'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

-- Returns the keys of a group's held and placed members.
local function group_keys(group)
  return space .. 'group:' .. group .. ':held', space .. 'group:' .. group .. ':placed'
end

-- Returns the key of a group's workflow, and the names of its three fields there.
local function group_fields(group)
  local workflow, step = string.match(group, '^(.*)%.([^.]*)$')
  return space .. 'workflow:' .. workflow, 'failures:' .. step, 'stoppedBy:' .. step, 'passed:' .. step
end

-- Returns the id of the member whose failure has stopped the group, or a false value.
local function stopped_by(group)
  local workflow, _, stopped = group_fields(group)
  return hmget(workflow, stopped)
end

-- Returns whether a member of the group has not ended.
local function group_is_open(group)
  return redis.call('EXISTS', group_keys(group)) > 0
end

-- Lets a new or retried member wait for a slot. Its `startWithin` counts from when it has one.
local function hold_member(task, id, group)
  local held, placed = group_keys(group)
  redis.call('HSET', task, 'held', '1')
  redis.call('ZADD', held, string.match(id, '%d+$'), id)
  redis.call('SREM', placed, id)
  Deadlines.suspend_deadline(task)
end

-- Takes a member out of the queue, and leaves it to `judge`.
local function hold_again(task, id, group)
  hold_member(task, id, group)
  redis.call('ZREM', space .. 'queue:pending', id)
  Needs.wait_for_needs(task, id)
end

-- Returns whether a member in the queue has no slot, and holds it again then. The queue is only a hint, so an
-- entry in it must not let a member start before its turn.
local function lacks_group_place(task, id, group)
  local _, placed = group_keys(group)
  if redis.call('SISMEMBER', placed, id) == 0 then
    hold_again(task, id, group)
    return true
  end
end

-- Has `judge` look at the held members from one rank to another. With `later`, it may take until the next regular
-- call of `promote`.
local function wake_held(held, first, last, later)
  local ids = redis.call('ZRANGE', held, first, last)
  for _, id in ipairs(ids) do
    Queue.check_now(id)
  end
  if ids[1] and not later then
    Queue.send_wakeup('bell:needs')
  end
end

-- Returns a member's number, the first number of its wave, and that of the next wave unless it is one of the rest.
local function wave_of(id, waves)
  local number, first = tonumber(string.match(id, '%d+$')), 0
  for text in string.gmatch(waves or '', '%d+') do
    if number < tonumber(text) then
      return number, first, tonumber(text)
    end
    first = tonumber(text)
  end
  return number, first
end

-- Returns the number of the first among `count` members that has not succeeded, or nothing. If that one has ended, also
-- returns the causes for which `judge` skips the later waves.
local function first_unproven(group, count)
  local workflow, _, _, passed = group_fields(group)
  for number = tonumber(count > 0 and hmget(workflow, passed) or 0), count - 1 do
    local id = group .. '.' .. number
    local status, cause = hmget(space .. 'task:' .. id, 'status', 'cause')
    local how = not status and 'gone' or status == 'FAILED' and 'failure'
      or status == 'CANCELLED' and (string.match(cause or '', '^%l+') or 'cancel')
    if status ~= 'SUCCESS' and how ~= 'ok' then
      return number, how and { [how] = id }
    end
    redis.call('HSET', workflow, passed, number + 1)
  end
end

-- Returns whether the end of this member decides if the next wave runs or is skipped.
local function decides_wave(id, group, waves)
  local number, _, next_wave = wave_of(id, waves)
  local unproven, causes = first_unproven(group, next_wave or 0)
  return next_wave and (not unproven or causes and unproven >= number)
end

-- Returns whether a member has begun its work. A stop lets it finish, because half a release is worse than a whole one.
local function has_begun(task)
  local status, failures, lost, unresolved = hmget(task, 'status', 'failures', 'lost', 'unresolved')
  return status == 'RUNNING' or (failures or '0') ~= '0' or (lost or '0') ~= '0' or unresolved == 'open'
end

-- Skips a member that has a slot and has not begun. The start gate then refuses an attempt that an agent has already.
local function withdraw_member(id, cause, on_ended)
  local task = space .. 'task:' .. id
  local status, attempt, agent, watches = hmget(task, 'status', 'attempt', 'agent', 'watches')
  if not status or Status.final[status] or has_begun(task) then
    return
  end
  redis.call('ZREM', space .. 'queue:pending', id)
  redis.call('ZREM', space .. 'queue:delayed', id)
  if Status.startable[status] then
    Attempts.remove_in_flight(space .. 'agent:' .. agent .. ':tasks', id)
  end
  Attempts.forget_result(task)
  Status.move(id, task, status, 'CANCELLED', 'reason', 'SKIPPED', 'error', 'skipped: ' .. cause .. ' failed',
    'cause', 'failure ' .. cause, 'finishedAt', Time.stamp)
  local verb = Status.startable[status] and 'cancel' or 'judge'
  redis.call('RPUSH', task .. ':history', History.entry(verb, status, 'CANCELLED', attempt,
    ',"reason":"SKIPPED","because":' .. cjson.encode(cause .. ' failed')))
  on_ended(task, id, 'CANCELLED')
  if watches then
    Watches.wake(id, task, watches, true)
  end
end

-- Counts a member that is FAILED. Returns whether that stops the group.
local function count_failure(group, id, stop_after)
  local workflow, failures, stopped = group_fields(group)
  return redis.call('HINCRBY', workflow, failures, 1) >= tonumber(stop_after)
    and redis.call('HSETNX', workflow, stopped, id) == 1
end

-- Called when a member leaves its agent, or ends. `on_ended` is called for each member that a stop skips.
local function leave_group(task, id, after, group, on_ended)
  local held, placed = group_keys(group)
  if not Status.final[after] then
    if stopped_by(group) and not has_begun(task) then
      -- Its agent has returned it after the stop.
      hold_again(task, id, group)
    end
    return
  elseif redis.call('SREM', placed, id) == 0 and redis.call('ZREM', held, id) == 0 then
    return
  end
  redis.call('HDEL', task, 'held', 'despiteStop')
  local taken = redis.call('SCARD', placed)
  if taken == 0 and not group_is_open(group) then
    Steps.wake_step(group)
  end
  local at_once, stop_after, waves = hmget(task, 'atOnce', 'stopAfter', 'waves')
  local free = at_once and tonumber(at_once) - taken or 0
  if after == 'FAILED' and stop_after and count_failure(group, id, stop_after) then
    for _, other in ipairs(redis.call('SMEMBERS', placed)) do
      withdraw_member(other, id, on_ended)
    end
    wake_held(held, 0, -1)
  elseif waves and decides_wave(id, group, waves) then
    wake_held(held, 0, -1)
  elseif free > 0 then
    -- Those before it were woken by earlier ends. While hundreds have a slot, the next ones get theirs in batches.
    wake_held(held, free - 1, free - 1, free < 50 and taken >= 500)
  end
end

return {
  group_keys = group_keys, group_fields = group_fields, stopped_by = stopped_by, group_is_open = group_is_open,
  hold_member = hold_member, lacks_group_place = lacks_group_place, wave_of = wave_of, first_unproven = first_unproven,
  count_failure = count_failure, leave_group = leave_group,
}
