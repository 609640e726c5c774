-- end_links: ends the login links that a person has created, and their sessions. It can be repeated.
-- Returns OK
local Shared = require 'shared'

local links, sessions = KEYS[11], KEYS[12]
local person_id, remember_seconds = ARGV[3], ARGV[4]

Shared.end_links_of(links, sessions, '~' .. person_id, remember_seconds)
return 'OK'
