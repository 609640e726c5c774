-- claim: remembers a signed delivery, and reserves the id of its run. All copies of it get the same id.
-- KEYS    8 hook:<job>:seen:<digest>
-- ARGV    3 a new id for its run  4 its event  5 how long to remember it (ms)  6 what tells it from others with
--         this digest, or ''
-- Returns {the id of its run, the event with which it first came, 'taskId' or 'workflowId' if the run exists, else '',
--         the ARGV 6 with which it first came}
local Clock = require 'lib.clock'

local seen = redis.call('EXISTS', KEYS[8]) == 1
if not seen then
  redis.call('HSET', KEYS[8], 'run', ARGV[3], 'event', ARGV[4], 'key', ARGV[6])
end
Clock.delete_after(KEYS[8], ARGV[5])
local run, event, kind, key = unpack(redis.call('HMGET', KEYS[8], 'run', 'event', 'kind', 'key'), 1, 4)
return { run, event, kind or '', key or '' }
