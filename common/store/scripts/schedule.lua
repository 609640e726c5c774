-- schedule: creates or replaces a schedule. New times count from now on. Waiting runs stay, unless this pauses it.
-- Returns {answer, revision}
--         OK; SAME: nothing changed; CONFLICT: it has another revision; NOT_FOUND: it was deleted; or a hook's refusal
local Schedules = require 'lib.schedules'

return Schedules.write(Schedules.parse(8, 3))
