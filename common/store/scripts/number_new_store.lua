-- number_new_store: gives a store its format number, if it has at most plain tasks. Those need no migration.
-- Returns OK; SAME: it has a number, or other data
local Tools = require 'lib.tools'

local format_key, used_features, schedules, hold = KEYS[8], KEYS[9], KEYS[10], KEYS[11]
local format, feature = ARGV[3], ARGV[4]

-- Stores without a number have the epoch of their leader here.
local unnumbered_epoch = space .. 'leader:epoch'

if redis.call('EXISTS', format_key, used_features, schedules, hold, unnumbered_epoch) > 0 then
  return 'SAME'
end
Tools.allow_when_full()
redis.call('HSET', format_key, 'number', format)
redis.call('SADD', used_features, feature)
return 'OK'
