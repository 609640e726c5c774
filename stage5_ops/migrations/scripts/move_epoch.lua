-- move_epoch: moves the newest epoch of a leader to its key.
-- Returns OK
local Tools = require 'lib.tools'

-- Once a feature was used, `first` had a number above all epochs, and `second` had the epoch.
local epoch, first, second = KEYS[8], KEYS[9], KEYS[10]
local ABOVE_ALL = '9999999999999999999'

local newest = redis.call('GET', first)
if newest == ABOVE_ALL then
  newest = redis.call('GET', second)
end
Tools.allow_when_full()
if newest then
  redis.call('SET', epoch, newest, 'NX')
end
redis.call('DEL', first, second)
return 'OK'
