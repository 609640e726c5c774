-- log_out: remembers that the user of a console's session has logged out. It can be repeated.
-- KEYS    12 tokens:sessions
-- ARGV    3 the session  4 for how many seconds
-- Returns OK
local Shared = require 'shared'

Shared.end_session(ARGV[3], ARGV[4])
return 'OK'
