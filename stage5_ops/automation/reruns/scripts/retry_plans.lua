-- What groups, child runs, projects and the archive mean for a retry. retry.lua describes a `plan` and a `call`.
local Archived = require 'stage5_ops.history.archive.scripts.archived'
local Borders = require 'stage5_ops.automation.projects.scripts.borders'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local GroupPlaces = require 'stage5_ops.automation.jobs.flows.scripts.group_places'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local RetryRoom = require 'lib.retry_room'
local Time = require 'lib.time'

-- Returns the members that a failure has skipped in a group. It is always the same list, so a plan visits it once.
local skipped = {}
local function skipped_members(group)
  skipped[group] = skipped[group] or GroupPlaces.skipped_by_stop(group)
  return skipped[group]
end

-- Holds a retried member of a group. `call.groups` collects the FAILED members of each group that has to resume.
local function rejoin_group(task, call)
  Groups.hold_member(task.key, task.id, task.group)
  call.groups = call.groups or {}
  call.groups[task.group] = call.groups[task.group] or {}
  if task.status == 'FAILED' then
    table.insert(call.groups[task.group], task.id)
  end
end

-- Returns the member that has stopped the group of this cancelled or skipped task, unless it is retried too.
local function stopping_member(id, plan, call)
  local status, group, waves, reason, parent =
    hmget(space .. 'task:' .. id, 'status', 'group', 'waves', 'reason', 'submittedBy')
  -- A retried parent resumes its cancelled subtasks, and would repeat a refused request for ever.
  local is_resumed = parent and reason ~= 'SKIPPED'
  if call.together or is_resumed or status ~= 'CANCELLED' or not group then
    return
  end
  local _, earlier = Groups.wave_of(id, waves)
  local number, has_ended = Groups.first_unproven(group, earlier)
  local cause = Groups.stopped_by(group) or has_ended and group .. '.' .. number
  for _, other in ipairs(call.named) do
    cause = cause ~= other and cause
  end
  return cause and not (plan.afresh or {})[cause] and hmget(space .. 'task:' .. cause, 'reason') ~= 'SKIPPED' and cause
end

-- Returns the answer if a plan is refused: ARCHIVED if one of its tasks must be brought back first, STALE_STATE,
-- {STOPPED, the cause} if it would only be skipped again, {UNDONE, a task} if it can't repeat work that was undone, or
-- {FULL, the reason} for a quota.
-- `first` is the first task that the caller has named.
local function refusal(plan, first, call)
  for n = 1, #plan.ids + #plan.followers do
    local id = plan.ids[n] or plan.followers[n - #plan.ids].id
    if Archived.is_archived(id) then
      return 'ARCHIVED'
    elseif Borders.is_left_behind(space .. 'task:' .. id) then
      return 'STALE_STATE'
    end
  end
  for _, id in ipairs(plan.kept) do
    if Archived.is_archived(id) then
      return 'ARCHIVED'
    end
  end
  -- A retry of one run needs room for only one task, or a run that is larger than the quota could never be retried.
  local over_quota = not (call.bound or call.round) and Quotas.over_max_waiting(Quotas.project_of_task(first), 1)
  if Ends.parent_refuses(space .. 'task:' .. plan.ids[1], call.round) then
    return 'STALE_STATE'
  end
  local cause = stopping_member(first, plan, call)
  if cause then
    return call.bound and 'STALE_STATE' or { 'STOPPED', cause }
  elseif plan.undone_copy then
    return call.bound and 'STALE_STATE' or { 'UNDONE', plan.undone_copy }
  end
  return over_quota and { 'FULL', over_quota }
end

-- Returns how many tasks a retry can run again in the child run of a step. It stops counting above `most`.
local function count_in_child(step, most)
  local child, below = hmget(step, 'child', 'tasksBelow')
  -- Of a child run in the archive, only the number of all its tasks is known.
  return redis.call('HEXISTS', space .. 'workflow:' .. child, 'tasks') == 1 and RetryRoom.count_retryable(child, most)
    or tonumber(below or 0)
end

-- Called when a step retries `count` tasks of its child run. `id` is one of them. Child runs continue only when a
-- task-manager reaches their steps, so a bulk retry has kept their room reserved until now.
local function use_reserved_room(id, count)
  local nesting = Nesting.nesting_of(id)
  local decision = decoded(nesting and hmget(nesting.key, 'bulkRetry'))
  if decision.reserved and decision.ends > Time.now then
    RetryRoom.keep_decision(nesting.run, decision, count)
  end
end

return {
  skipped_members = skipped_members, rejoin_group = rejoin_group, refusal = refusal, count_in_child = count_in_child,
  use_reserved_room = use_reserved_room,
}
