-- project_counts: counts the tasks of some projects, including those that are only in the archive. Writes nothing.
-- Returns JSON: status -> number
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Status = require 'lib.status'

local by_status, by_project = space .. 'archive:counts', space .. 'archive:projects'
local projects = {}
for at = 3, #ARGV do
  projects[at - 2] = ARGV[at]
end

local function left(project, status)
  return tonumber(redis.call('HGET', by_project, project .. ':' .. status) or 0)
end

local counts = {}
for status in pairs(Status.index) do
  counts[status] = 0
  for _, project in ipairs(projects) do
    local archived = left(project, status)
    if project == 'default' and Status.final[status] then
      archived = tonumber(redis.call('HGET', by_status, status) or 0)
      for _, other in ipairs(ProjectIndexes.indexed_projects()) do
        archived = archived - left(other, status)
      end
    end
    counts[status] = counts[status] + ProjectIndexes.count_in_project(project, status) + math.max(0, archived)
  end
end
return cjson.encode(counts)
