-- claim: remembers a signed delivery, and reserves the id of its run. All copies of it get the same id.
-- Returns {the id of its run, the event with which it first came, 'taskId' or 'workflowId' if the run exists, else '',
--         the key with which it first came}
local Clock = require 'lib.clock'

-- `delivery` is hook:<job>:seen:<digest>. Its key distinguishes it from others with this digest, or is ''.
local delivery = KEYS[8]
local new_run, new_event, remember_ms, new_key = unpack(ARGV, 3, 6)

local seen = redis.call('EXISTS', delivery) == 1
if not seen then
  redis.call('HSET', delivery, 'run', new_run, 'event', new_event, 'key', new_key)
end
Clock.delete_after(delivery, remember_ms)
local run, event, kind, key = unpack(redis.call('HMGET', delivery, 'run', 'event', 'kind', 'key'), 1, 4)
return { run, event, kind or '', key or '' }
