-- repair_rules: returns the rules of jobs, or of schedules without a job (work_rules.lua). Writes nothing.
-- Returns JSON, per id: its rules
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local found = {}
for n, id in ipairs({ unpack(ARGV, 3) }) do
  found[n] = WorkRules.read(WorkRules.owner_named(id))
end
return cjson.encode(found)
