-- at_quota: checks whether a project of stage 5 has as many tasks at agents as it may have. Changes nothing.
-- KEYS    none of its own
-- ARGV    3 the project
-- Returns its quota maxRunning if that is reached, else 0
local Quotas = require 'stage5.quotas'

return Quotas.at_max_running(ARGV[3]) and Quotas.quota_of(ARGV[3], 'maxRunning') or 0
