-- merge_due: moves the notifications of two further sets into notifications:due.
-- Returns OK
local Tools = require 'lib.tools'

local due, second, third = KEYS[8], KEYS[9], KEYS[10]

Tools.allow_when_full()
redis.call('ZUNIONSTORE', due, 3, due, second, third, 'AGGREGATE', 'MIN')
redis.call('DEL', second, third)
return 'OK'
