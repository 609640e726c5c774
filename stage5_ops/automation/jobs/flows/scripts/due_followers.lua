-- due_followers: returns the next starts of followers. Projects take turns. It writes nothing.
-- KEYS    8 after:due
-- ARGV    3 the time (ms)  4 the most starts to return
-- Returns their members of after:due
local Turns = require 'stage5.turns'

return Turns.due_in_turns(KEYS[8], ARGV[3], tonumber(ARGV[4]))
