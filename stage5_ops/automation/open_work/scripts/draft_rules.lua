-- draft_rules: returns the rules that a job would have with a definition (work_rules.lua). Writes nothing.
-- Returns JSON: the rules
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

-- `spec` is JSON.
local id, spec = unpack(ARGV, 3, 4)
return cjson.encode(WorkRules.of_draft({ id = id, kind = 'job' }, spec))
