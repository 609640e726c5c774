-- once_refusal: returns why the field `once` would refuse a run of a job with these parameters. Writes nothing.
-- Returns a list of phrases in JSON, or ''
local Once = require 'stage5_ops.automation.open_work.scripts.once'

-- `params` is JSON.
local job, params = unpack(ARGV, 3, 4)

local found = Once.obstacle(job, params)
return found and Once.reason(found) or ''
