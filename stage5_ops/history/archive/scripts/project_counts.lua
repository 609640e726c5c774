-- project_counts: counts the tasks of some projects, including those that are only in the archive. Writes nothing.
-- ARGV    from 3 on: the projects
-- Returns JSON: status -> number
local ProjectIndexes = require 'stage5.project_indexes'
local Shared = require 'shared'
local Status = require 'lib.status'

local function left(project, status)
  return tonumber(redis.call('HGET', Shared.archive .. 'projects', project .. ':' .. status) or 0)
end

local counts = {}
for status in pairs(Status.index) do
  counts[status] = 0
  for at = 3, #ARGV do
    local archived = left(ARGV[at], status)
    if ARGV[at] == 'default' and Status.final[status] then
      archived = tonumber(redis.call('HGET', Shared.archive .. 'counts', status) or 0)
      for _, other in ipairs(ProjectIndexes.indexed_projects()) do
        archived = archived - left(other, status)
      end
    end
    counts[status] = counts[status] + ProjectIndexes.count_in_project(ARGV[at], status) + math.max(0, archived)
  end
end
return cjson.encode(counts)
