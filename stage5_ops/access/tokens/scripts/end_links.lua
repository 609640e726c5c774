-- end_links: ends the login links that a person has created, and their sessions. It can be repeated.
-- KEYS    11 tokens:links  12 tokens:sessions
-- ARGV    3 the person's id  4 for how many seconds to remember the end of a session
-- Returns OK
local Shared = require 'shared'

Shared.end_links_of('~' .. ARGV[3], ARGV[4])
return 'OK'
