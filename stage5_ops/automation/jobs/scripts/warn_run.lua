-- warn_run: adds a warning to a workflow that is in Redis.
-- KEYS    8 its hash
-- ARGV    3 the warning, as a line
-- Returns 1 if the warning is new
local Warnings = require 'stage5.warnings'

return redis.call('HEXISTS', KEYS[8], 'spec') == 1 and Warnings.add_warnings(KEYS[8], ARGV[3]) and 1 or 0
