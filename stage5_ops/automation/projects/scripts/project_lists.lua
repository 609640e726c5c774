-- Reads and maintains whole indexes of projects (project_indexes.lua).
local Borders = require 'stage5_ops.automation.projects.scripts.borders'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Status = require 'lib.status'
local Used = require 'stage5_ops.base.store.scripts.used'

-- The indexes of tasks of which each project has its part.
local task_indexes = { space .. 'tasks:all', unpack(KEYS, 1, 7) }

-- Returns the first `size` members of an index between two scores that belong to a project.
-- For `default` it halves the range again and again, and skips the parts in which the other projects have all members.
local function project_range(project, key, lowest, highest, size, rising)
  local function read(from, low, high, most)
    return rising and redis.call('ZRANGEBYSCORE', from, low, high, 'LIMIT', 0, most)
      or redis.call('ZREVRANGEBYSCORE', from, high, low, 'LIMIT', 0, most)
  end
  if project ~= 'default' then
    return read(ProjectIndexes.project_index(project, key), lowest, highest, size)
  end
  local found, prefix = {}, space .. (key == space .. 'workflows:all' and 'workflow:' or 'task:')
  local function visit(low, high, candidates)
    local total, foreign, others = redis.call('ZCOUNT', key, low, high), 0, {}
    for _, other in ipairs(candidates) do
      local count = redis.call('ZCOUNT', ProjectIndexes.project_index(other, key), low, high)
      foreign, others[#others + 1] = foreign + count, count > 0 and other or nil
    end
    if total > foreign and (foreign <= 32 or low == high) then
      for _, id in ipairs(read(key, low, high, size - #found + foreign)) do
        found[#found + 1] = #found < size and not (foreign > 0 and ProjectIndexes.indexed_under(prefix .. id)) and id or nil
      end
    elseif total > foreign then
      local rank = redis.call('ZCOUNT', key, '-inf', high) - math.ceil(total / 2)
      local middle = redis.call('ZSCORE', key, redis.call('ZRANGE', key, rank, rank)[1])
      local parts = { { low, '(' .. middle }, { middle, middle }, { '(' .. middle, high } }
      for i = 1, 3 do
        local from, to = unpack(parts[rising and i or 4 - i])
        if #found < size then
          visit(from, to, others)
        end
      end
    end
  end
  visit(lowest, highest, ProjectIndexes.indexed_projects())
  return found
end

-- Returns the indexes of projects that can have this task. Each key maps to the index of which it is a part.
local function project_places(task)
  local places, gone = {}, Used.has_project_indexes() and redis.call('EXISTS', task) == 0
  for _, project in ipairs(gone and ProjectIndexes.indexed_projects() or { ProjectIndexes.indexed_under(task) }) do
    for _, key in ipairs(task_indexes) do
      places[ProjectIndexes.project_index(project, key)] = key
    end
  end
  return places
end

-- Notes in a job or schedule to which project its newest deleted run belonged.
local function remember_project(owner, task)
  if Used.has_project_indexes() then
    redis.call('HSET', owner, 'purgedProject', ProjectIndexes.indexed_under(task) or 'default')
  end
end

-- Notes in project:<id>:names whether a job or a schedule has this name.
local function index_name(name, used)
  local project = Borders.project_by_prefix(name)
  if project ~= 'default' then
    redis.call(used and 'SADD' or 'SREM', ProjectIndexes.project_index(project, space .. 'names'), name)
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
  for _, key in ipairs({ space .. 'workflows:all', unpack(task_indexes) }) do
    local own, removed = ProjectIndexes.project_index(project, key), ProjectIndexes.project_index('-', key)
    if redis.call('EXISTS', own) == 1 then
      redis.call('ZUNIONSTORE', removed, 2, removed, own, 'AGGREGATE', 'MAX')
      redis.call('UNLINK', own)
    end
  end
  redis.call('UNLINK', ProjectIndexes.project_index(project, space .. 'names'),
    ProjectIndexes.project_index(project, space .. 'figures'))
  for status in pairs(Status.final) do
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
    local key = ProjectIndexes.project_index(project, log)
    -- A damaged index must not stop the log.
    redis.pcall('XADD', key, id, 'entry', '')
    redis.pcall('XTRIM', key, 'MINID', redis.call('XRANGE', log, '-', '+', 'COUNT', 1)[1][1])
  end
end

return {
  project_range = project_range, project_places = project_places, remember_project = remember_project,
  index_name = index_name, adopt_names = adopt_names, drop_project_indexes = drop_project_indexes,
  index_audit_entry = index_audit_entry,
}
