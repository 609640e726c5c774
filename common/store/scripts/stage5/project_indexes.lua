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
  return project_count(project, index[status], '-inf', '+inf')
end

-- Returns the first `size` members of an index between two scores that belong to a project.
-- For `default` it halves the range again and again, and skips the parts in which the other projects have all members.
local function project_range(project, key, lowest, highest, size, rising)
  local function read(from, low, high, most)
    return rising and redis.call('ZRANGEBYSCORE', from, low, high, 'LIMIT', 0, most)
      or redis.call('ZREVRANGEBYSCORE', from, high, low, 'LIMIT', 0, most)
  end
  if project ~= 'default' then
    return read(project_index(project, key), lowest, highest, size)
  end
  local found, prefix = {}, space .. (key == space .. 'workflows:all' and 'workflow:' or 'task:')
  local function visit(low, high, candidates)
    local total, foreign, others = redis.call('ZCOUNT', key, low, high), 0, {}
    for _, other in ipairs(candidates) do
      local count = redis.call('ZCOUNT', project_index(other, key), low, high)
      foreign, others[#others + 1] = foreign + count, count > 0 and other or nil
    end
    if total > foreign and (foreign <= 32 or low == high) then
      for _, id in ipairs(read(key, low, high, size - #found + foreign)) do
        found[#found + 1] = #found < size and not (foreign > 0 and indexed_under(prefix .. id)) and id or nil
      end
    elseif total > foreign then
      local rank = redis.call('ZCOUNT', key, '-inf', high) - math.ceil(total / 2)
      local middle = redis.call('ZSCORE', key, redis.call('ZRANGE', key, rank, rank)[1])
      local parts = { { low, '(' .. middle }, { middle, middle }, { '(' .. middle, high } }
      for i = 1, 3 do
        local part = parts[rising and i or 4 - i]
        if #found < size then
          visit(part[1], part[2], others)
        end
      end
    end
  end
  visit(lowest, highest, indexed_projects())
  return found
end

-- Returns the indexes of projects that can have this task. Each key maps to the index of which it is a part.
local function project_places(task)
  local places, gone = {}, has_project_indexes() and redis.call('EXISTS', task) == 0
  for _, project in ipairs(gone and indexed_projects() or { indexed_under(task) }) do
    for _, key in ipairs({ space .. 'tasks:all', unpack(KEYS, 1, 7) }) do
      places[project_index(project, key)] = key
    end
  end
  return places
end

-- Notes in a job or schedule whose its newest deleted run was.
local function remember_project(owner, task)
  if has_project_indexes() then
    redis.call('HSET', owner, 'purgedProject', indexed_under(task) or 'default')
  end
end

-- Notes in project:<id>:names whether a job or a schedule has this name.
local function index_name(name, used)
  local project = project_by_prefix(name)
  if project ~= 'default' then
    redis.call(used and 'SADD' or 'SREM', project_index(project, space .. 'names'), name)
  end
end

-- Called in the script that has added a project.
local function adopt_names(project)
  local jobs, schedules = redis.call('SMEMBERS', space .. 'jobs:all'), redis.call('ZRANGE', space .. 'schedules:next', 0, -1)
  for _, names in ipairs({ jobs, schedules }) do
    for _, name in ipairs(names) do
      if string.sub(name, 1, #project + 1) == project .. '-' then
        index_name(name, true)
      end
    end
  end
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
  redis.call('UNLINK', project_index(project, space .. 'names'), project_index(project, space .. 'figures'))
  for status in pairs(final) do
    local archived = redis.call('HGET', space .. 'archive:projects', project .. ':' .. status)
    if archived then
      redis.call('HDEL', space .. 'archive:projects', project .. ':' .. status)
      redis.call('HINCRBY', space .. 'archive:projects', '-:' .. status, archived)
    end
  end
  -- A count or a deletion that is under way in the archive has the project's name, so all is counted again.
  if redis.call('HDEL', space .. 'archive:state', 'counting', 'deleting') > 0 then
    redis.call('HDEL', space .. 'archive:state', 'counted')
  end
end

-- Adds the id of a new entry of the audit log to the index of each of its projects, and drops the ids of trimmed ones.
local function index_audit_entry(log, id, projects)
  for project in string.gmatch(projects, '%S+') do
    local key = project_index(project, log)
    -- A damaged index must not stop the log.
    redis.pcall('XADD', key, id, 'entry', '')
    redis.pcall('XTRIM', key, 'MINID', redis.call('XRANGE', log, '-', '+', 'COUNT', 1)[1][1])
  end
end
