-- note_definition: asks for a new rule of a job or schedule, because something that it depends on has changed.
-- Returns OK
local Changes = require 'stage5_ops.automation.open_work.scripts.changes'

local job = ARGV[3]

Changes.note_definition(job)
return 'OK'
