-- save_progress: stores how far the times of a job have records, and when its next update is due.
-- Returns OK; STALE_STATE: the job was changed
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Shared = require 'shared'

-- `wakes` is the count that the caller has read. `progress` can have the `marks` (JSON), the time `nextAt` (ms), and the
-- `backfills`, the work `forFollowers` and the `changed` work (id -> its count) that the caller has handled.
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
for id, count in pairs(progress.changed or {}) do
  if hmget(Records.key_of(job, 'changed'), id) == count then
    redis.call('HDEL', Records.key_of(job, 'changed'), id)
  end
end
local _, check_at = unpack(redis.call('ZRANGE', Records.key_of(job, 'to-check'), 0, 0, 'WITHSCORES'))
local next_at = math.min(progress.nextAt or math.huge, tonumber(check_at or '') or math.huge)
if (hmget(key, 'wakes') or '') ~= wakes or redis.call('EXISTS', Records.key_of(job, 'changed')) == 1 then
  return 'OK'
elseif next_at < math.huge then
  redis.call('ZADD', space .. 'works:due', next_at, job)
else
  redis.call('ZREM', space .. 'works:due', job)
end
return 'OK'
