-- in_projects: counts or reads the members of indexes that belong to some projects of stage 5. Changes nothing.
-- KEYS    from 8 on: any of tasks:all, tasks:<STATUS> and workflows:all
-- ARGV    3 the projects, separated by blanks  4 and 5 the lowest and the highest score
--         to read: 6 the most members of each project  7 '1' to begin with the lowest score
-- Returns per index its count, or a list of {score, id}
local ProjectIndexes = require 'stage5.project_indexes'
local ProjectLists = require 'stage5.project_lists'

local low, high, size, answers = ARGV[4], ARGV[5], tonumber(ARGV[6] or ''), {}
for k = 8, #KEYS do
  local count, found = 0, {}
  for project in string.gmatch(ARGV[3], '%S+') do
    if size then
      for _, id in ipairs(ProjectLists.project_range(project, KEYS[k], low, high, size, ARGV[7] == '1')) do
        local own = project == 'default' and KEYS[k] or ProjectIndexes.project_index(project, KEYS[k])
        found[#found + 1] = { redis.call('ZSCORE', own, id), id }
      end
    else
      count = count + ProjectIndexes.project_count(project, KEYS[k], low, high)
    end
  end
  answers[#answers + 1] = size and found or count
end
return answers
