-- lock_reader: chooses one of several readers of a list, for a limited time.
-- KEYS    8 the current reader
-- ARGV    3 for how many ms; 0 releases it
-- Returns 1; 0 if another reader has the list
local Tools = require 'lib.tools'

return Tools.set_lock(KEYS[8], by, ARGV[3]) and 1 or 0
