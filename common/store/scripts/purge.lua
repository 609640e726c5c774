-- purge: deletes ended tasks after their retention, with all their keys.
-- It keeps tasks that were retried in the meantime, tasks that others wait for, and the tasks of a workflow until all
-- of them can be deleted. Ids without a task are removed from the indexes.
-- Only the store knows the waiting tasks, the tasks of a workflow and a run's schedule, so the script builds their keys.
-- Returns how many tasks were deleted
local Hooks = require 'hooks'
local Retention = require 'lib.retention'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'
local Workflows = require 'lib.workflows'

local all_tasks, expiring = unpack(KEYS, 8, 9)
local before_ms, status = tonumber(ARGV[3]), ARGV[4] -- It deletes tasks that ended before this time with this status.
local FIELDS = { 'status', 'finishedAt', 'workflow', 'linked', 'liveTail', unpack(Hooks.fields.purge) }
local count, last_key = (#ARGV - 4) / 3, 9
local function request(n)
  -- `keys` are the task's hash, then its history, logs and request. Unless these are `all` its keys, the hash stays.
  local id, key_count, all = unpack(ARGV, 3 * n + 2, 3 * n + 4)
  local keys = {}
  for at = 1, tonumber(key_count) do
    keys[at] = KEYS[last_key + at]
  end
  last_key = last_key + #keys
  return Status.read(id, keys[1], nil, FIELDS), keys, all == '1'
end

if not Hooks.may_remove.by_purge() then
  return 0
end
Tools.allow_when_full()
local PIECE = 1000 -- Lua can unpack about 8,000 values at most.
local KEPT_FOR = 60000
local index = Status.index[status]

-- Returns whether `matches(task)` is true for one of the named tasks of a workflow that still exist.
local function any_member(workflow, names, matches)
  for name in string.gmatch(names or '', '%S+') do
    local id = workflow .. '.' .. name
    local task = Status.read(id, space .. 'task:' .. id, nil, FIELDS)
    if task.status and matches(task) then
      return true
    end
  end
  return false
end

-- Returns whether a task of the workflow has not ended, or can't be deleted yet.
local over = {}
local function goes_on(workflow)
  if over[workflow] == nil then
    over[workflow] = not any_member(workflow, Workflows.step_names(space .. 'workflow:' .. workflow), function(task)
      return not Status.final[task.status] or (Time.instant(task.finishedAt or '') or 0) >= before_ms
        or not Hooks.try_release.ended_task(task)
    end)
  end
  return not over[workflow]
end

local gone, shrunk = 0, {}
for n = 1, count do
  local task, keys, all = request(n)
  local ended = redis.call('ZSCORE', index, task.id)
  local due = ended and tonumber(ended) < before_ms and (not task.status or task.status == status)
  if due and (task.workflow and goes_on(task.workflow) or task.linked and Retention.awaited(task.key)
    or not Hooks.try_release.ended_task(task)) then
    redis.call('ZADD', index, before_ms + KEPT_FOR, task.id)
    Hooks.moved.within_index(task, index, before_ms + KEPT_FOR)
  elseif due then
    if task.linked then
      redis.call('UNLINK', task.key .. ':needed')
    end
    if task.liveTail then
      redis.call('UNLINK', task.key .. ':tail') -- Earlier releases left it when the attempt ended.
    end
    if all then
      Retention.leave_schedule(task.key, task.id, task.workflow)
      Hooks.removed.task(task, index, all_tasks)
      redis.call('ZREM', index, task.id)
      redis.call('ZREM', all_tasks, task.id)
      redis.call('ZREM', expiring, task.id)
      gone = gone + 1
      if task.workflow then
        shrunk[task.workflow] = space .. 'workflow:' .. task.workflow
      end
    end
    for first = all and 1 or 2, #keys, PIECE do
      redis.call('UNLINK', unpack(keys, first, math.min(first + PIECE - 1, #keys)))
    end
  end
end
for workflow, key in pairs(shrunk) do
  if not any_member(workflow, hmget(key, 'tasks'), function() return true end) then
    Hooks.removed.workflow(workflow, key)
    redis.call('UNLINK', key)
    redis.call('ZREM', space .. 'workflows:all', workflow)
  end
end
return gone
