-- audit: adds entries to the audit log.
-- KEYS    8 audit  9 projects:all
-- ARGV    3 '1' if the projects of the entries were looked up, or ''. Then for each entry: its projects, separated by
--         spaces; how many arguments its fields and values are; and those
-- Returns 1; 0: nothing was added, because the store has projects (stage 5), and they were not looked up
local ProjectLists = require 'stage5.project_lists'

if ARGV[3] == '' and redis.call('EXISTS', KEYS[9]) == 1 then
  return 0
end
local at = 4
while ARGV[at] do
  local last = at + 1 + tonumber(ARGV[at + 1])
  ProjectLists.index_audit_entry(KEYS[8], redis.call('XADD', KEYS[8], '*', unpack(ARGV, at + 2, last)), ARGV[at])
  at = last + 1
end
return 1
