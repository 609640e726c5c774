-- due_followers: returns the next starts of followers. Projects take turns. It writes nothing.
-- Returns their members of after:due
local Turns = require 'stage5_ops.base.store.scripts.turns'

local due, at_ms, limit = KEYS[8], ARGV[3], tonumber(ARGV[4])

return Turns.due_in_turns(due, at_ms, limit)
