-- The quick tests by which hooks skip the features that a store or a task does not use. A script reads each once.

-- Returns whether the store has an archive.
local archive_exists
local function has_archive()
  archive_exists = archive_exists or redis.call('EXISTS', space .. 'archive:id')
  return archive_exists == 1
end

-- Returns whether the store has ever had a project.
local indexes_projects
local function has_project_indexes()
  indexes_projects = indexes_projects or redis.call('SISMEMBER', space .. 'features:used', 'projects')
  return indexes_projects == 1
end

-- Returns whether any job has ever had an approval.
local approvals_used
local function uses_approvals()
  approvals_used = approvals_used or redis.call('SISMEMBER', space .. 'features:used', 'approval')
  return approvals_used == 1
end

-- Returns whether any job has or had a pause.
local pauses_exist
local function has_pauses()
  pauses_exist = pauses_exist or redis.call('EXISTS', space .. 'pauses:periods')
  return pauses_exist == 1
end

-- The lowest score of a large run's task in the queue (lanes.lua).
local FIRST_LANE = '1e13'

-- The `ancestry` of tasks by their ids, if the script has read it anyway. A family (descendants.lua) counts as one run.
local family_paths = {}

-- Returns an agent's entry in agents:projects (machines.lua); false if only the project `default` uses it.
local owners = {}
local function owners_of(agent)
  if owners[agent] == nil then
    owners[agent] = redis.call('HGET', space .. 'agents:projects', agent)
  end
  return owners[agent]
end

return {
  has_archive = has_archive, has_project_indexes = has_project_indexes, uses_approvals = uses_approvals,
  FIRST_LANE = FIRST_LANE, family_paths = family_paths, owners_of = owners_of, has_pauses = has_pauses,
}
