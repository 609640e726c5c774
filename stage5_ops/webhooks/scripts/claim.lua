-- claim: remembers a signed delivery, and reserves the id of its run. All copies of it get the same id.
-- KEYS    8 hook:<job>:seen:<digest>
-- ARGV    3 a new id for its run  4 its event  5 how long to remember it (ms)
-- Returns {the id of its run, the event with which it first came, 'taskId' or 'workflowId' if the run exists, else ''}
local seen = redis.call('EXISTS', KEYS[8]) == 1
if not seen then
  redis.call('HSET', KEYS[8], 'run', ARGV[3], 'event', ARGV[4])
end
redis.call('PEXPIRE', KEYS[8], ARGV[5])
local run, event, kind = unpack(redis.call('HMGET', KEYS[8], 'run', 'event', 'kind'), 1, 3)
return { run, event, kind or '' }
