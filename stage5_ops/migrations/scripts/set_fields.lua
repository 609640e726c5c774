-- set_fields: sets fields of one hash, even in a full store.
-- Returns OK
local Tools = require 'lib.tools'

-- The arguments are the names and values of the fields.
local hash, fields = KEYS[8], { unpack(ARGV, 3) }

Tools.allow_when_full()
redis.call('HSET', hash, unpack(fields))
return 'OK'
