-- warn_run: adds a warning to a workflow that is in Redis.
-- Returns 1 if the warning is new
local Warnings = require 'stage5.warnings'

local workflow, line = KEYS[8], ARGV[3]

return redis.call('HEXISTS', workflow, 'spec') == 1 and Warnings.add_warnings(workflow, line) and 1 or 0
