-- wake_polls: lets the long polls of agents read the store again.
-- KEYS    8 joined:wakeups
-- ARGV    3 about how many wake-ups to keep  4 the agents, separated by spaces
-- Returns the id of the wake-up
local Tools = require 'lib.tools'

Tools.skip_disk()
return redis.call('XADD', KEYS[8], 'MAXLEN', '~', ARGV[3], '*', 'agents', ARGV[4])
