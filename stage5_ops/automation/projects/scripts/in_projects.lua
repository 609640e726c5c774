-- in_projects: counts or reads the members of indexes that belong to some projects. Changes nothing.
-- Returns per index its count, or a list of {score, id}
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'

-- `projects` are separated by blanks, and `low` and `high` are scores. With `size`, it reads at most that many members
-- of each project. The indexes are any of tasks:all, tasks:<STATUS> and workflows:all.
local projects, low, high = ARGV[3], ARGV[4], ARGV[5]
local size, rising = tonumber(ARGV[6] or ''), ARGV[7] == '1'
local indexes = { unpack(KEYS, 8) }

local answers = {}
for _, index in ipairs(indexes) do
  local count, found = 0, {}
  for project in string.gmatch(projects, '%S+') do
    if size then
      for _, id in ipairs(ProjectLists.project_range(project, index, low, high, size, rising)) do
        local own = project == 'default' and index or ProjectIndexes.project_index(project, index)
        found[#found + 1] = { redis.call('ZSCORE', own, id), id }
      end
    else
      count = count + ProjectIndexes.project_count(project, index, low, high)
    end
  end
  answers[#answers + 1] = size and found or count
end
return answers
