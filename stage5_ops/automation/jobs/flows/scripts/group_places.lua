-- Gives, repairs and reopens the slots of a group (groups.lua).
local Ending = require 'lib.ending'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Queue = require 'lib.queue'
local Status = require 'lib.status'

-- Frees the slots of members that were deleted, or that an earlier release has ended without freeing them. Of the held
-- members it checks those up to the rank `free`; -1 is for all.
local function repair_group(group, free)
  local held, placed = Groups.group_keys(group)
  for _, ids in ipairs({ redis.call('SMEMBERS', placed), redis.call('ZRANGE', held, 0, free) }) do
    for _, id in ipairs(ids) do
      local status = hmget(space .. 'task:' .. id, 'status')
      if not status or Status.final[status] then
        Groups.leave_group(space .. 'task:' .. id, id, status or 'CANCELLED', group, Ending.release_and_notify)
      end
    end
  end
end

-- Lets a held member wait until the end of another one wakes it.
local function wait_for_place(task, id)
  redis.call('HSET', task, 'waitsFor', '')
  -- These checks are only for repairs, and there may be 10,000 members.
  Queue.check_rarely(id, 12 * Queue.RECHECK_MS)
end

-- Returns whether `judge` would only let this new member wait. It is the last of the held ones.
local full = {}
local function is_full_for(member)
  local group = member.group
  if not full[group] and member.atOnce and not member.waves then
    local held, placed = Groups.group_keys(group)
    full[group] = redis.call('ZCARD', held) + redis.call('SCARD', placed) > tonumber(member.atOnce)
      and not Groups.stopped_by(group)
  end
  return full[group]
end

-- Called by `judge` with a member whose needs are met. Returns true if it has a slot now; false and the causes if it is
-- to be skipped; false if it waits. `repaired` has the groups that this call of the script has repaired.
local repaired = {}
local function take_group_place(task, id, group)
  local held, placed = Groups.group_keys(group)
  local at_once, despite_stop, waves = hmget(task, 'atOnce', 'despiteStop', 'waves')
  local cause = not despite_stop and Groups.stopped_by(group)
  local _, earlier, next_wave = Groups.wave_of(id, waves)
  local unproven, causes = Groups.first_unproven(group, earlier)
  if cause or causes then
    return false, cause and { failure = cause } or causes
  end
  local rank = redis.call('ZRANK', held, id)
  if not rank then
    Groups.hold_member(task, id, group)
    rank = redis.call('ZRANK', held, id)
  end
  local free = unproven and 0 or not next_wave and at_once and tonumber(at_once) - redis.call('SCARD', placed)
  if not free or rank < free then
    redis.call('ZREM', held, id)
    redis.call('SADD', placed, id)
    redis.call('HDEL', task, 'held')
    return true
  end
  wait_for_place(task, id)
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
    local status, its_value = hmget(space .. 'task:' .. id, 'status', field)
    if not status then
      return ids
    end
    ids[#ids + 1], number = its_value == value and id or nil, number + 1
  end
end

-- Returns the members that a stop or an earlier wave has skipped. They follow when the cause is retried.
local function skipped_by_stop(group)
  local ids = {}
  for _, id in ipairs(members_with(group, 'reason', 'SKIPPED')) do
    local how, step = string.match(hmget(space .. 'task:' .. id, 'cause') or '', '^(%l+) (.*)%.%d+$')
    ids[#ids + 1] = how ~= 'ok' and step == group and id or nil
  end
  return ids
end

-- Counts the failures of a group again, after some of its members were retried. `failed` are those that had failed.
-- They run even if other failures keep the group stopped: somebody has asked for these very machines.
local function resume_group(group, failed)
  local stop_after = hmget(space .. 'task:' .. group .. '.0', 'stopAfter')
  redis.call('HDEL', Groups.group_fields(group))
  for _, id in ipairs(stop_after and members_with(group, 'status', 'FAILED') or {}) do
    Groups.count_failure(group, id, stop_after)
  end
  for _, id in ipairs(Groups.stopped_by(group) and failed or {}) do
    redis.call('HSET', space .. 'task:' .. id, 'despiteStop', 1)
  end
  for _, id in ipairs(Groups.stopped_by(group) and {} or members_with(group, 'despiteStop', '1')) do
    redis.call('HDEL', space .. 'task:' .. id, 'despiteStop')
  end
end

return {
  repair_group = repair_group, take_group_place = take_group_place, skipped_by_stop = skipped_by_stop,
  resume_group = resume_group, is_full_for = is_full_for, wait_for_place = wait_for_place,
}
