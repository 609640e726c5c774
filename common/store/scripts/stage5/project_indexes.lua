-- The indexes of each project. project:<id>:<index> has the project's part of tasks:all, tasks:<STATUS> or
-- workflows:all, with the same scores. The project `default` has no indexes: it owns what is in no other project's.
-- The runs of removed projects are in the indexes of the project '-', so that they don't fall to `default`.

-- Returns the key of a project's part of an index.
local function project_index(project, key)
  return space .. 'project:' .. project .. ':' .. string.sub(key, #space + 1)
end

-- Returns whether the store has ever had a project.
local indexes_projects
local function has_project_indexes()
  indexes_projects = indexes_projects or redis.call('SISMEMBER', space .. 'features:used', 'projects')
  return indexes_projects == 1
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
  local found = has_project_indexes() and fields(hash, 'project', 'createdAt')
  local project = found and found[1]
  if not project then
    return nil
  elseif project_since[project] == nil then
    local stored = redis.call('HGET', space .. 'projects:all', project)
    project_since[project] = stored and (string.match(stored, '"since": ?"([^"]*)"') or '')
  end
  return project_since[project] and (found[2] or '') > project_since[project] and project or '-'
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
  if has_project_indexes() then
    for _, project in ipairs(fields(hash, 'createdAt')[1] and { indexed_under(hash) } or indexed_projects()) do
      for _, key in ipairs({ ... }) do
        redis.call('ZREM', project_index(project, key), id)
      end
    end
  end
end

-- Returns how many tasks of a project have this status. The project can be 'default'.
local function count_in_project(project, status)
  if project ~= 'default' then
    return redis.call('ZCARD', project_index(project, index[status]))
  end
  local count = redis.call('ZCARD', index[status])
  for _, other in ipairs(indexed_projects()) do
    count = count - redis.call('ZCARD', project_index(other, index[status]))
  end
  return count
end

-- Called in the script that removes a project.
local function drop_project_indexes(project)
  for _, key in ipairs({ space .. 'tasks:all', space .. 'workflows:all', unpack(KEYS, 1, 7) }) do
    local own, removed = project_index(project, key), project_index('-', key)
    if redis.call('EXISTS', own) == 1 then
      redis.call('ZUNIONSTORE', removed, 2, removed, own, 'AGGREGATE', 'MAX')
      redis.call('UNLINK', own)
    end
  end
end
