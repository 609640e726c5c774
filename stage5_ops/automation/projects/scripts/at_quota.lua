-- at_quota: checks whether a project has as many tasks at agents as it may have. Changes nothing.
-- Returns its quota maxRunning if that is reached, else 0
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'

local project = ARGV[3]

return Quotas.at_max_running(project) and Quotas.quota_of(project, 'maxRunning') or 0
