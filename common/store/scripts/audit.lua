-- audit: adds entries to the audit log.
-- Returns 1; 0: nothing was added, because the store has projects (stage 5), and they were not looked up
local Audit = require 'lib.audit'

-- The `projects` of an entry are separated by spaces, and `values` has its fields and values.
local all_projects = KEYS[8]
local looked_up, first_entry, last_argument = ARGV[3] ~= '', 4, #ARGV
local function request(at)
  local projects, next_entry = ARGV[at], at + 2 + tonumber(ARGV[at + 1])
  return projects, { unpack(ARGV, at + 2, next_entry - 1) }, next_entry
end

if not looked_up and redis.call('EXISTS', all_projects) == 1 then
  return 0
end
local at = first_entry
while at <= last_argument do
  local projects, values, next_entry = request(at)
  Audit.add(values, projects)
  at = next_entry
end
return 1
