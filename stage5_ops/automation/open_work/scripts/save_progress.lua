-- save_progress: stores how far the times of a job have records, and when its next update is due.
-- Returns OK; STALE_STATE: the job was changed
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Shared = require 'shared'

-- `wakes` is the count that the caller has read. `progress` can have the `marks` (JSON), the time `nextAt` (ms), and the
-- `backfills` and work `forFollowers` that the caller has handled.
local job, wakes, progress = ARGV[3], ARGV[5], decoded(ARGV[6])
local key = Records.key_of(job)

if not Shared.is_current() then
  return 'STALE_STATE'
end
if progress.marks then
  redis.call('HSET', key, 'marks', progress.marks)
end
for _, member in ipairs(progress.backfills or {}) do
  redis.call('SREM', Records.key_of(job, 'backfills'), member)
end
for _, id in ipairs(progress.forFollowers or {}) do
  redis.call('HDEL', Records.key_of(job, 'for-followers'), id)
end
if (hmget(key, 'wakes') or '') ~= wakes then
  return 'OK'
elseif progress.nextAt then
  redis.call('ZADD', space .. 'works:due', progress.nextAt, job)
else
  redis.call('ZREM', space .. 'works:due', job)
end
return 'OK'
