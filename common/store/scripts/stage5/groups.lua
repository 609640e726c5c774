-- Groups: the tasks `<group>.0`, `<group>.1`, ... of a step with `atOnce`, `stopAfter` or `forEach`.
-- A member that has not ended is in one of two sets, so nothing is left of a group that has ended:
--   group:<group>:held    it has no place yet, and has the field `held`. `judge` gives out places by number.
--   group:<group>:placed  it has a place, which it keeps between its attempts.
-- The hash of the workflow has `failures:<step>`, and `stoppedBy:<step>` once there are too many.
-- A list in `atOnce` gives each member the field `waves`. "1 4" means: member 0, then 1 to 3, then the rest under `atOnce`.
-- A member gets no place until all earlier waves have succeeded. `passed:<step>` counts the first members that have.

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
  return fields(workflow, stopped)[1]
end

-- Returns whether a member of the group has not ended.
local function group_is_open(group)
  return redis.call('EXISTS', group_keys(group)) > 0
end

-- Lets a new or retried member wait for a place. Its `startWithin` counts from when it has one.
local function hold_member(task, id, group)
  local held, placed = group_keys(group)
  redis.call('HSET', task, 'held', 1)
  redis.call('ZADD', held, string.match(id, '%d+$'), id)
  redis.call('SREM', placed, id)
  if fields(task, 'startWithin')[1] then
    redis.call('HDEL', task, 'expiresAt')
  end
end

-- Takes a member out of the queue, and leaves it to `judge`.
local function hold_again(task, id, group)
  hold_member(task, id, group)
  redis.call('ZREM', space .. 'queue:pending', id)
  wait_for_needs(space .. 'queue:delayed', task, id)
end

-- Returns whether a member in the queue has no place, and holds it again then. The scripts of an older command or agent
-- can put it there.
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
    redis.call('ZADD', space .. 'queue:delayed', now_text, id)
  end
  if ids[1] and not later then
    ring('bell:needs')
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
  for number = tonumber(count > 0 and fields(workflow, passed)[1] or 0), count - 1 do
    local id = group .. '.' .. number
    local status, cause = unpack(fields(space .. 'task:' .. id, 'status', 'cause'), 1, 2)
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
  local status, failures, lost, unresolved = unpack(fields(task, 'status', 'failures', 'lost', 'unresolved'), 1, 4)
  return status == 'RUNNING' or (failures or '0') ~= '0' or (lost or '0') ~= '0' or unresolved == 'open'
end

-- Skips a member that has a place and has not begun. The start gate then refuses an attempt that an agent has already.
local function withdraw_member(id, cause, on_ended)
  local task = space .. 'task:' .. id
  local status, attempt, agent, watches = unpack(fields(task, 'status', 'attempt', 'agent', 'watches'), 1, 4)
  if not status or final[status] or has_begun(task) then
    return
  end
  redis.call('ZREM', space .. 'queue:pending', id)
  redis.call('ZREM', space .. 'queue:delayed', id)
  if begin[status] then
    let_go(space .. 'agent:' .. agent .. ':tasks', id)
  end
  forget_result(task)
  move(id, task, status, 'CANCELLED', 'reason', 'SKIPPED', 'error', 'skipped: ' .. cause .. ' failed',
    'cause', 'failure ' .. cause, 'finishedAt', stamp)
  redis.call('RPUSH', task .. ':history', entry(begin[status] and 'cancel' or 'judge', status, 'CANCELLED', attempt,
    ',"reason":"SKIPPED","because":' .. cjson.encode(cause .. ' failed')))
  on_ended(task, id, 'CANCELLED')
  if watches then
    wake(id, task, watches, true)
  end
end

-- Counts a member that is FAILED. Returns whether that stops the group.
local function count_failure(group, id, stop_after)
  local workflow, failures, stopped = group_fields(group)
  return redis.call('HINCRBY', workflow, failures, 1) >= tonumber(stop_after)
    and redis.call('HSETNX', workflow, stopped, id) == 1
end

-- Called when a member leaves its agent, or ends. `on_ended` is `settle`, which is defined after this function.
local function leave_group(task, id, after, group, on_ended)
  local held, placed = group_keys(group)
  if not final[after] then
    if stopped_by(group) and not has_begun(task) then
      -- Its agent has returned it after the stop.
      hold_again(task, id, group)
    end
    return
  elseif redis.call('SREM', placed, id) + redis.call('ZREM', held, id) == 0 then
    return
  end
  redis.call('HDEL', task, 'held', 'despiteStop')
  if not group_is_open(group) then
    wake_step(group)
  end
  local at_once, stop_after, waves = unpack(fields(task, 'atOnce', 'stopAfter', 'waves'), 1, 3)
  local free = at_once and tonumber(at_once) - redis.call('SCARD', placed) or 0
  if after == 'FAILED' and stop_after and count_failure(group, id, stop_after) then
    for _, other in ipairs(redis.call('SMEMBERS', placed)) do
      withdraw_member(other, id, on_ended)
    end
    wake_held(held, 0, -1)
  elseif waves and decides_wave(id, group, waves) then
    wake_held(held, 0, -1)
  elseif free > 0 then
    -- Those before it were woken by earlier ends. While hundreds have a place, the next ones get theirs in batches.
    wake_held(held, free - 1, free - 1, free < 50 and tonumber(at_once) - free >= 500)
  end
end

-- Frees the places of members that were deleted, or ended by the script of an older release. Of the held
-- members it checks those up to the rank `free`; -1 is for all.
local function repair_group(group, free)
  local held, placed = group_keys(group)
  for _, ids in ipairs({ redis.call('SMEMBERS', placed), redis.call('ZRANGE', held, 0, free) }) do
    for _, id in ipairs(ids) do
      local status = fields(space .. 'task:' .. id, 'status')[1]
      if not status or final[status] then
        leave_group(space .. 'task:' .. id, id, status or 'CANCELLED', group, settle)
      end
    end
  end
end

-- Called by `judge` with a member whose needs are met. Returns true if it has a place now; false and the causes if it is
-- to be skipped; false if it waits. `repaired` has the groups that this call of the script has repaired.
local function take_group_place(task, id, group, repaired)
  local held, placed = group_keys(group)
  local at_once, despite_stop, waves = unpack(fields(task, 'atOnce', 'despiteStop', 'waves'), 1, 3)
  local cause = not despite_stop and stopped_by(group)
  local _, earlier, next_wave = wave_of(id, waves)
  local unproven, causes = first_unproven(group, earlier)
  if cause or causes then
    return false, cause and { failure = cause } or causes
  end
  hold_member(task, id, group)
  local free = unproven and 0 or not next_wave and at_once and tonumber(at_once) - redis.call('SCARD', placed)
  if not free or redis.call('ZRANK', held, id) < free then
    redis.call('ZREM', held, id)
    redis.call('SADD', placed, id)
    redis.call('HDEL', task, 'held')
    return true
  end
  redis.call('HSET', task, 'waitsFor', '')
  -- An end wakes it. These looks are only for repairs, and there may be 10,000 members.
  redis.call('ZADD', space .. 'queue:delayed', now + repair_after(id, 12 * LOOK_AGAIN), id)
  if not repaired[group] then
    repaired[group] = true
    repair_group(group, free)
  end
  return false
end

-- Returns the ids of a group's members whose field has this value.
local function members_with(group, field, value)
  local ids, number = {}, 0
  while true do
    local id = group .. '.' .. number
    local found = fields(space .. 'task:' .. id, 'status', field)
    if not found[1] then
      return ids
    end
    ids[#ids + 1], number = found[2] == value and id or nil, number + 1
  end
end

-- Returns the members that a stop or an earlier wave has skipped. They follow when the cause is retried.
local function skipped_by_stop(group)
  local ids = {}
  for _, id in ipairs(members_with(group, 'reason', 'SKIPPED')) do
    local how, step = string.match(fields(space .. 'task:' .. id, 'cause')[1] or '', '^(%l+) (.*)%.%d+$')
    ids[#ids + 1] = how ~= 'ok' and step == group and id or nil
  end
  return ids
end

-- Counts the failures of a group again, after some of its members were retried. `failed` are those that had failed.
-- They run even if other failures keep the group stopped: somebody has asked for these very machines.
local function resume_group(group, failed)
  local stop_after = fields(space .. 'task:' .. group .. '.0', 'stopAfter')[1]
  redis.call('HDEL', group_fields(group))
  for _, id in ipairs(stop_after and members_with(group, 'status', 'FAILED') or {}) do
    count_failure(group, id, stop_after)
  end
  for _, id in ipairs(stopped_by(group) and failed or {}) do
    redis.call('HSET', space .. 'task:' .. id, 'despiteStop', 1)
  end
  for _, id in ipairs(stopped_by(group) and {} or members_with(group, 'despiteStop', '1')) do
    redis.call('HDEL', space .. 'task:' .. id, 'despiteStop')
  end
end
