-- settle: records that the run of a delivery exists. Of all requests with this delivery, the first counts as its start.
-- KEYS    8 hook:<job>:seen:<digest>
-- ARGV    3 the id of the request  4 'taskId' or 'workflowId'
-- Returns OK: this request is the first; SAME: it was, and is repeated after a lost answer; CONFLICT: another one was
local run, first = unpack(redis.call('HMGET', KEYS[8], 'run', 'request'), 1, 2)
if first then
  return first == ARGV[3] and 'SAME' or 'CONFLICT'
elseif run then
  redis.call('HSET', KEYS[8], 'request', ARGV[3], 'kind', ARGV[4])
end
return 'OK'
