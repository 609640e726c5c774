-- schedule: creates or replaces a schedule. New times count from now on. Waiting runs stay, unless this pauses it.
-- KEYS    8 schedules:next  9 schedules:outcomes  10 its hash  11 its history
-- ARGV    from 3 on: id, revision as the caller saw it ('' for any, '0' for none), spec as JSON, its digest, overlap,
--         paused as JSON, since when its times count, the next time or '', when to check it (ms, or '' for never), its
--         source ('' leaves it as it is), and three for stage 5
-- Returns {answer, revision}
--         OK; SAME: nothing changed; CONFLICT: it has another revision; NOT_FOUND: it was deleted; or a refusal of stage 5
local Schedules = require 'lib.schedules'

return Schedules.write_schedule(8, 3)
