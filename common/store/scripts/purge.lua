-- purge: deletes ended tasks after their retention, with all their keys.
-- It keeps tasks that were retried in the meantime, tasks that others wait for, and the tasks of a workflow until all
-- of them can be deleted. Ids without a task are removed from the indexes.
-- KEYS    8 tasks:all  9 tasks:expiring
--         then per task: hash, other keys (history, logs, request)
--         Only the store knows the waiting tasks and the tasks of a workflow, so the script builds their keys, and
--         the key of a run's schedule.
-- ARGV    3 delete tasks that ended before this time (ms)  4 the final status of these tasks
--         then per task: id, how many keys of it are given, '1' if it has no others (else only the other keys given are
--         deleted, and the task stays)
-- Returns how many tasks were deleted
local Descendants = require 'stage5.descendants'
local OldRuns = require 'stage5.old_runs'
local ProjectIndexes = require 'stage5.project_indexes'
local Retention = require 'lib.retention'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Used = require 'stage5.used'
local Workflows = require 'lib.workflows'

if Used.has_archive() then
  return 0
end
local PIECE = 1000 -- Lua can unpack about 8,000 values at most.
local KEPT_FOR = 60000
local over = {}
local gone = 0

-- Returns whether `found(status, finishedAt, ancestry)` is true for one of the named tasks of a workflow that still exist.
local function any_member(workflow, names, found)
  for name in string.gmatch(names or '', '%S+') do
    local status, finished, path =
      fields(space .. 'task:' .. workflow .. '.' .. name, 'status', 'finishedAt', 'ancestry')
    if status and found(status, finished, path) then
      return true
    end
  end
  return false
end

-- Returns whether a task of the workflow has not ended, or ended too recently to be deleted.
local function goes_on(workflow)
  if over[workflow] == nil then
    local names = Workflows.step_names(space .. 'workflow:' .. workflow)
    over[workflow] = not any_member(workflow, names, function(status, finished, path)
      return not Status.final[status] or (Time.instant(finished or '') or 0) >= tonumber(ARGV[3])
        or path and Descendants.has_open_descendants(path)
    end)
  end
  return not over[workflow]
end

local k, shrunk = 10, {}
for at = 5, #ARGV, 3 do
  local id, count, all = ARGV[at], tonumber(ARGV[at + 1]), ARGV[at + 2] == '1'
  local status, workflow, linked, job, path = fields(KEYS[k], 'status', 'workflow', 'linked', 'job', 'ancestry')
  local ended = redis.call('ZSCORE', Status.index[ARGV[4]], id)
  local due = ended and tonumber(ended) < tonumber(ARGV[3]) and (not status or status == ARGV[4])
  if due and (workflow and goes_on(workflow) or linked and Retention.awaited(KEYS[k])
    or path and Descendants.has_open_descendants(path)) then
    redis.call('ZADD', Status.index[ARGV[4]], ARGV[3] + KEPT_FOR, id)
    ProjectIndexes.index_by_project(KEYS[k], id, Status.index[ARGV[4]], ARGV[3] + KEPT_FOR)
  elseif due then
    if linked then
      redis.call('UNLINK', KEYS[k] .. ':needed')
    end
    if all then
      Retention.leave_schedule(KEYS[k], id, workflow)
      OldRuns.on_remove(KEYS[k], id, workflow, job)
      ProjectIndexes.unindex_by_project(KEYS[k], id, Status.index[ARGV[4]], KEYS[8])
    end
    local last = k + count - 1
    for first = all and k or k + 1, last, PIECE do
      redis.call('UNLINK', unpack(KEYS, first, math.min(first + PIECE - 1, last)))
    end
    if all then
      redis.call('ZREM', Status.index[ARGV[4]], id)
      redis.call('ZREM', KEYS[8], id)
      redis.call('ZREM', KEYS[9], id)
      gone = gone + 1
      if workflow then
        shrunk[workflow] = space .. 'workflow:' .. workflow
      end
    end
  end
  k = k + count
end
for workflow, key in pairs(shrunk) do
  if not any_member(workflow, fields(key, 'tasks'), function() return true end) then
    OldRuns.on_remove_workflow(workflow)
    ProjectIndexes.unindex_by_project(key, workflow, space .. 'workflows:all')
    redis.call('UNLINK', key)
    redis.call('ZREM', space .. 'workflows:all', workflow)
  end
end
return gone
