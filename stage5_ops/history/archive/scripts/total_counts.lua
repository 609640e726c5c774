-- total_counts: counts the tasks in Redis and those that only the archive has. It writes nothing.
-- The API's readiness depends on it, and a full Redis refuses even reads between MULTI and EXEC.
-- Returns JSON: status -> number
local Status = require 'lib.status'

local counts = {}
for status, index in pairs(Status.index) do
  local left = tonumber(redis.call('HGET', space .. 'archive:counts', status) or 0)
  counts[status] = redis.call('ZCARD', index) + math.max(0, left)
end
return cjson.encode(counts)
