-- retention_time: returns the time from which the age of data is counted before it is deleted.
-- Returns the time in ms; '0' while deletion waits, so that nothing is old enough
local Clock = require 'lib.clock'
local Time = require 'lib.time'

return Clock.deletion_waits() and '0' or Time.now_text
