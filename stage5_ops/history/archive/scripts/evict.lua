-- evict: replaces archived tasks by stubs after their retention, and counts them. It keeps tasks that others wait for,
-- whose descendants have not ended, or whose files are being uploaded.
-- A workflow leaves with all its steps at once; the items of `forEach` follow.
-- Returns {how many tasks it is done with, {{id, created} to look up first}, {{id, hash} of workflows to store first}}
local Agents = require 'lib.agents'
local Descendants = require 'stage5_ops.automation.descendants.scripts.descendants'
local OldRuns = require 'stage5_ops.automation.jobs.scripts.old_runs'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Retention = require 'lib.retention'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local state, queue = space .. 'archive:state', space .. 'archive:queue'
local kept, output, stubs = space .. 'archive:kept', space .. 'archive:output', space .. 'archive:stubs'
-- The steps of a workflow can exceed `most` tasks. In a crowded store, `keep_ms` is less than `retention_ms`.
local archive_id, keep_ms, most = unpack(ARGV, 3, 5)
local crowded, retention_ms = ARGV[6] == '1', tonumber(ARGV[7])
local in_database = Shared.parse_revisions(8)

if not Shared.bound(archive_id) or Agents.on_hold() then
  return
end
Tools.allow_when_full()
local UPLOAD_WITHIN = 3600000
local before, done, workflows = Time.now - keep_ms, 0, {}
if crowded then
  -- The notifications about an end are made from the whole task.
  local oldest_note = decoded(redis.call('LINDEX', space .. 'notifications:ended', 0))
  before = math.min(before, (Time.instant(oldest_note.at or '') or math.huge) - 1)
end
local due = Shared.due_in(kept, before, most)
local full = #due == tonumber(most)

-- What repeated requests, `needs`, retries and late output look at.
local IN_STUB = {}
for name in string.gmatch([[taskId workflowId tasks status digest requestId createdAt updatedAt startedAt finishedAt
  attempt agent boot reason exitCode cause workflow job jobRequest needs when linked revision archived outputLeft
  trusted warnings steps itemOf itemsMade jobNumber project ancestry taskCount]], '%S+') do
  IN_STUB[name] = true
end

-- Rewrites the hash, so that Redis stores it in its compact form. The stub's time counts from the end of the task's
-- retention at the earliest, so a repeated request is recognized for as long as in a store with room.
local function cut_to_stub(name, kept_since)
  local hash, stub = redis.call('HGETALL', space .. name), { 'stub', '1' }
  for at = 1, #hash, 2 do
    if IN_STUB[hash[at]] or string.sub(hash[at], 1, 10) == 'artifacts:' and #stub < 2000 then
      stub[#stub + 1], stub[#stub + 2] = hash[at], hash[at + 1]
    end
  end
  redis.call('UNLINK', space .. name)
  redis.call('HSET', space .. name, unpack(stub))
  redis.call('ZADD', stubs, math.max(Time.now, kept_since + retention_ms), name)
end

local left_until = 0
local function remove(id, task, created, workflow, kept_since)
  local status, job = hmget(task, 'status', 'job')
  left_until = math.max(left_until, created, tonumber(redis.call('ZSCORE', Status.index[status], id) or 0))
  Retention.leave_schedule(task, id, workflow)
  OldRuns.on_remove(task, id, workflow, job)
  ProjectIndexes.unindex_by_project(task, id, Status.index[status], space .. 'tasks:all')
  Shared.drop_logs(task)
  cut_to_stub('task:' .. id, kept_since)
  redis.call('UNLINK', task .. ':history')
  for _, key in ipairs({ Status.index[status], space .. 'tasks:all', space .. 'tasks:expiring', kept, output }) do
    redis.call('ZREM', key, id)
  end
  Shared.count_left(task, status, 1)
end

-- Returns {id, key, revision, created} of those of the tasks that are in Redis, or nothing if one of them has to stay.
local function leaving(ids)
  local found = {}
  for _, id in ipairs(ids) do
    local task = space .. 'task:' .. id
    local stub, linked, uploading, path = hmget(task, 'stub', 'linked', 'artifactsAt', 'ancestry')
    if not stub and redis.call('EXISTS', task) == 1 then
      local revision, created = Shared.archived_revision(id, task)
      if not revision or tonumber(redis.call('ZSCORE', kept, id) or Time.now + 1) > before
        or linked and Retention.awaited(task) or Time.now - (tonumber(uploading or 0) or 0) < UPLOAD_WITHIN
        or path and Descendants.has_open_descendants(path) then
        return
      end
      found[#found + 1] = { id = id, key = task, revision = revision, created = created }
    end
  end
  return found
end

-- Returns whether a workflow is the child run of a step that has yet to take its results.
local function is_followed(workflow)
  local step = hmget(space .. 'workflow:' .. workflow, 'parent')
  local status = step and hmget(space .. 'task:' .. step, 'status')
  return status and not Status.final[status]
end

-- `workflow` is that of the tasks, if they have one. Returns whether they count as done.
local function evict(ids, workflow, is_item)
  local tasks, sure = leaving(ids), true
  if not tasks or crowded and workflow and is_followed(workflow) then
    for _, id in ipairs(ids) do
      redis.call('ZADD', kept, 'XX', 'GT', Shared.postponed(before, full, crowded), id)
    end
    return full
  end
  for _, task in ipairs(tasks) do
    sure = Shared.confirmed(in_database, task.id, task.key, task.revision, task.created) and sure
  end
  local name = workflow and not is_item and 'workflow:' .. workflow
  local job, created
  if name then
    job, created = hmget(space .. name, 'job', 'createdAt')
  end
  if not sure then
    -- Its hash can change after its last task has ended.
    workflows[#workflows + 1] = created and { workflow, redis.call('HGETALL', space .. name) } or nil
    return false
  end
  local kept_since = 0
  for _, task in ipairs(tasks) do
    kept_since = math.max(kept_since, tonumber(redis.call('ZSCORE', kept, task.id)))
  end
  for _, task in ipairs(tasks) do
    remove(task.id, task.key, task.created, workflow, kept_since)
  end
  if created then
    cut_to_stub(name, kept_since)
    redis.call('UNLINK', space .. 'values:' .. workflow)
    redis.call('ZREM', space .. 'workflows:all', workflow)
    ProjectIndexes.unindex_by_project(space .. name, workflow, space .. 'workflows:all')
  end
  if job then
    redis.pcall('ZREM', space .. 'job:' .. job .. ':runs', name)
    redis.pcall('ZREM', space .. 'job:' .. job .. ':numbers', name)
  end
  return true
end

local seen, looked, leaves = {}, 0, {}
for _, id in ipairs(due) do
  local status, workflow, stub, step = hmget(space .. 'task:' .. id, 'status', 'workflow', 'stub', 'itemOf')
  -- A step leaves before its items, so that any retry of them brings the whole workflow back.
  local after_step = step and hmget(space .. 'task:' .. step, 'itemsDigest')
  if after_step and leaves[workflow] == nil then
    leaves[workflow] = leaving(Shared.members_of(workflow)) or false
  end
  if stub or not Status.final[status] then
    -- If it runs again, `mark` adds it again. If somebody has damaged or deleted it, `read_queue` deals with that.
    done = done + redis.call('ZREM', kept, id)
    if not Status.index[status] then
      redis.call('ZADD', queue, 'NX', Time.now_text, id)
    end
  elseif step and not after_step then
    done = done + (evict({ id }, workflow, true) and 1 or 0)
  elseif step and not leaves[workflow] then
    redis.call('ZADD', kept, Shared.postponed(before, full, crowded), id)
    done = done + (full and 1 or 0)
  elseif not seen[step or id] and looked < tonumber(most) then
    local first = step or id
    local ids = workflow and Shared.members_of(workflow) or {}
    for _, member in ipairs(ids) do
      seen[member] = true
    end
    ids = seen[first] and ids or { first }
    looked = looked + #ids
    done = done + (evict(ids, seen[first] and workflow) and #ids or 0)
  end
end
if left_until > (tonumber(redis.call('HGET', state, 'leftUntil') or math.huge) or 0) then
  redis.call('HSET', state, 'leftUntil', string.format('%d', left_until))
end
return { done, Shared.unchecked, workflows }
