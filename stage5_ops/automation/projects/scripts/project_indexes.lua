-- The indexes of each project. project:<id>:<index> has the project's part of tasks:all, tasks:<STATUS> or
-- workflows:all, with the same scores. The project `default` has no indexes: it owns what is in no other project's.
-- The runs of removed projects are in the indexes of the project '-', so that they don't fall to `default`.
local Status = require 'lib.status'
local Used = require 'stage5_ops.base.store.scripts.used'

-- Returns the key of a project's part of an index.
local function project_index(project, key)
  return space .. 'project:' .. project .. ':' .. string.sub(key, #space + 1)
end

-- Returns all projects that have indexes.
local function indexed_projects()
  local found = { '-' }
  for _, project in ipairs(redis.call('HKEYS', space .. 'projects:all')) do
    found[#found + 1] = project ~= 'default' and project or nil
  end
  return found
end

-- Returns the project in whose indexes the task or workflow with this key belongs, or nil for `default`.
local project_since = {}
local function indexed_under(hash)
  if not Used.has_project_indexes() then
    return nil
  end
  local project, created = hmget(hash, 'project', 'createdAt')
  if not project then
    return nil
  elseif project_since[project] == nil then
    local stored = redis.call('HGET', space .. 'projects:all', project)
    project_since[project] = stored and (string.match(stored, '"since": ?"([^"]*)"') or '')
  end
  return project_since[project] and (created or '') > project_since[project] and project or '-'
end

-- Called after a task or workflow was added to the index `key` with this score, and removed from `left`, if given.
local function index_by_project(hash, id, key, score, left)
  local project = indexed_under(hash)
  if project then
    if left then
      redis.call('ZREM', project_index(project, left), id)
    end
    redis.call('ZADD', project_index(project, key), score, id)
  end
end

-- Called when a task or workflow is removed from these indexes. If its hash is gone, any project can have the id.
local function unindex_by_project(hash, id, ...)
  if Used.has_project_indexes() then
    for _, project in ipairs(hmget(hash, 'createdAt') and { indexed_under(hash) } or indexed_projects()) do
      for _, key in ipairs({ ... }) do
        redis.call('ZREM', project_index(project, key), id)
      end
    end
  end
end

-- Returns how many members of an index between two scores belong to a project, which can be 'default'.
local function project_count(project, key, low, high)
  if project ~= 'default' then
    return redis.call('ZCOUNT', project_index(project, key), low, high)
  end
  local count = redis.call('ZCOUNT', key, low, high)
  for _, other in ipairs(indexed_projects()) do
    count = count - redis.call('ZCOUNT', project_index(other, key), low, high)
  end
  return math.max(0, count)
end

-- Returns how many tasks of a project have this status.
local function count_in_project(project, status)
  return project_count(project, Status.index[status], '-inf', '+inf')
end

return {
  project_index = project_index, indexed_projects = indexed_projects, indexed_under = indexed_under,
  index_by_project = index_by_project, unindex_by_project = unindex_by_project, project_count = project_count,
  count_in_project = count_in_project,
}
