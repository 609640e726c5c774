-- settle: records that the run of a delivery exists. Of all requests with this delivery, the first counts as its start.
-- Returns OK: this request is the first; SAME: it was, and is repeated after a lost answer; CONFLICT: another one was

-- `delivery` is hook:<job>:seen:<digest>. `kind` is 'taskId' or 'workflowId'.
local delivery, request_id, kind = KEYS[8], ARGV[3], ARGV[4]

local run, first = unpack(redis.call('HMGET', delivery, 'run', 'request'), 1, 2)
if first then
  return first == request_id and 'SAME' or 'CONFLICT'
elseif run then
  redis.call('HSET', delivery, 'request', request_id, 'kind', kind)
end
return 'OK'
