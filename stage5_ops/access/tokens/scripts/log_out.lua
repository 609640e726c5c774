-- log_out: remembers that the user of a console's session has logged out. It can be repeated.
-- Returns OK
local Shared = require 'shared'

local sessions, session, remember_seconds = KEYS[12], ARGV[3], ARGV[4]

Shared.end_session(sessions, session, remember_seconds)
return 'OK'
