-- The checks at the borders of projects that must be atomic. stage5_ops/automation/borders.py has the others.
local Descendants = require 'stage5_ops.automation.descendants.scripts.descendants'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Used = require 'stage5_ops.base.store.scripts.used'

-- Returns the project of the task or workflow with this key; '-' if its project was removed.
local function project_of_run(hash)
  return ProjectIndexes.indexed_under(hash) or 'default'
end

-- Returns the project of a new task or workflow; false if the store has no projects.
local function project_of_new(new)
  return Used.has_project_indexes() and (new.project or 'default')
end

-- Returns the project whose id a name begins with, before this separator. The usual one is '-'.
local function project_by_prefix(name, separator)
  local prefix = string.match(name, '^(%l[%l%d]*)' .. (separator or '%-'))
  return prefix and hmget(space .. 'projects:all', prefix) and prefix or 'default'
end

-- Returns whether a job or schedule has come to another project since its new run was built.
local function has_moved(name, new)
  return Used.has_project_indexes() and project_by_prefix(name) ~= project_of_new(new)
end

-- Returns whether the task or workflow with this key belongs to another project than the new work, or does not descend
-- from the task that submits the new work.
local function is_foreign(hash, new)
  return Used.has_project_indexes() and project_of_run(hash) ~= project_of_new(new)
    or new.submittedBy and not Descendants.descends(hash, new.submittedBy)
end

-- Takes its requestId from a task whose project was removed, so that a later project can use it. Returns if it did.
local function free_request(task, request)
  if project_of_run(task) ~= '-' then
    return false
  end
  redis.call('HSET', task, 'requestId', '')
  redis.call('UNLINK', request)
  return true
end

-- Returns whether new work can't have the ids that its caller has chosen, or its project was just removed.
local function ids_are_foreign(new)
  if not Used.has_project_indexes() then
    return false
  end
  local project, prefix = project_of_new(new), project_by_prefix(new.id)
  if prefix ~= 'default' then
    return prefix ~= project
  elseif project_by_prefix(project == 'default' and (new.request_id or '') or project .. '=', '=') ~= project then
    return true
  end
  -- A workflow gets some of its tasks later, so it owns all ids that begin with its own and a dot.
  for dot in string.gmatch(new.id .. '.', '()%.') do
    local workflow = space .. 'workflow:' .. string.sub(new.id, 1, dot - 1)
    if redis.call('EXISTS', workflow) == 1 and project_of_run(workflow) ~= project then
      return true
    end
  end
  return redis.call('EXISTS', space .. 'task:' .. new.id) == 1 and project_of_run(space .. 'task:' .. new.id) ~= project
end

-- Returns whether a task can't run again, because its project was removed, or because its job or the id of a task that
-- it needs belongs to another project now.
local function is_left_behind(task)
  if not Used.has_project_indexes() then
    return false
  end
  local project, job, needs, workflow = project_of_run(task), hmget(task, 'job', 'needs', 'workflow')
  for _, need in ipairs(not workflow and decoded(needs) or {}) do
    if redis.call('EXISTS', space .. 'task:' .. need) == 1 and project_of_run(space .. 'task:' .. need) ~= project then
      return true
    end
  end
  return project == '-' or job and project_by_prefix(job) ~= project
end

-- Returns the stored key of a limit in a schedule's task; see `stored_key` in common/features/stage5/teams/projects.py.
local function limit_of_schedule(id, key)
  local project = project_by_prefix(id)
  return project == 'default' and key or project .. '=' .. key
end

return {
  project_of_new = project_of_new, project_by_prefix = project_by_prefix, has_moved = has_moved,
  is_foreign = is_foreign, free_request = free_request, ids_are_foreign = ids_are_foreign,
  is_left_behind = is_left_behind, limit_of_schedule = limit_of_schedule,
}
