-- The quotas of projects. They count by the indexes of project_indexes.lua, so no slots must be taken or freed, and a
-- changed quota applies at once. Steps that wait for their items or child runs are PENDING, and don't count as running.
-- In these functions, `project` is false if the store has no projects.
local Borders = require 'stage5_ops.automation.projects.scripts.borders'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Queue = require 'lib.queue'
local Used = require 'stage5_ops.base.store.scripts.used'

-- Returns the project of a task.
local function project_of_task(id)
  return Used.has_project_indexes() and (hmget(space .. 'task:' .. id, 'project') or 'default')
end

-- Returns the quota 'maxRunning' or 'maxWaiting' of a project, or nil if it has none.
local known_quotas = {}
local function quota_of(project, name)
  if project then
    known_quotas[project] = known_quotas[project] or decoded(redis.call('HGET', space .. 'projects:all', project))
    return type(known_quotas[project][name]) == 'number' and known_quotas[project][name] or nil
  end
end

-- Returns whether the agents have as many tasks of a project as maxRunning allows.
local function at_max_running(project)
  local most = quota_of(project, 'maxRunning')
  return most and most <= ProjectIndexes.count_in_project(project, 'SCHEDULED')
    + ProjectIndexes.count_in_project(project, 'DISPATCHED') + ProjectIndexes.count_in_project(project, 'RUNNING')
end

-- Called when a task leaves its agent. It wakes the leader, who doesn't see the tasks of a project at its quota.
local function free_quota(id)
  if quota_of(project_of_task(id), 'maxRunning') then
    Queue.send_wakeup('bell:pending')
  end
end

-- Returns why maxWaiting keeps `count` more tasks out, as a list of one phrase in JSON (common/text/phrases.py).
local function quota_reason(project, count)
  local most = quota_of(project, 'maxWaiting')
  local reason = count > most and { '%d tasks never fit into the quota of the project %s (maxWaiting: %d). '
    .. 'Use fewer tasks, or ask an admin of the server to raise it', 'quota.too-large', count, project, most }
    or { 'the project %s has no room under its quota (maxWaiting: %d). '
    .. 'Wait until some of its tasks have run, cancel some, or ask an admin of the server to raise it',
    'quota.waiting', project, most }
  reason[1] = string.format(reason[1], unpack(reason, 3))
  return cjson.encode({ reason })
end

-- Returns the reason if `count` more waiting tasks would exceed maxWaiting, else nil.
local function over_max_waiting(project, count)
  local most = quota_of(project, 'maxWaiting')
  return most and ProjectIndexes.count_in_project(project, 'PENDING') + count > most and quota_reason(project, count) or nil
end

-- Returns the answer FULL with its reason, if maxWaiting refuses a new task or workflow of `count` tasks.
local function refuse_over_quota(new, count)
  local reason = over_max_waiting(Borders.project_of_new(new), count)
  return reason and { 'FULL', new.id, reason }
end

-- Returns whether a bulk retry stays under three quarters of maxWaiting if it adds `count` tasks for the task `id`.
-- `reserved` is the key of the room that workflows have reserved (retry_room.lua). That of `own` is a part of `count`.
local function retry_fits_quota(id, count, reserved, own)
  local project = project_of_task(id)
  local most = quota_of(project, 'maxWaiting')
  for _, workflow in ipairs(most and redis.call('HKEYS', reserved) or {}) do
    if workflow ~= own and (hmget(space .. 'workflow:' .. workflow, 'project') or 'default') == project then
      count = count + redis.call('HGET', reserved, workflow)
    end
  end
  return not most or ProjectIndexes.count_in_project(project, 'PENDING') + count <= math.max(1, math.floor(most * 0.75))
end

return {
  project_of_task = project_of_task, quota_of = quota_of, at_max_running = at_max_running, free_quota = free_quota,
  quota_reason = quota_reason, over_max_waiting = over_max_waiting, refuse_over_quota = refuse_over_quota,
  retry_fits_quota = retry_fits_quota,
}
