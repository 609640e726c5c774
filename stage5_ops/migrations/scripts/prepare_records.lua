-- prepare_records: stores what the scripts that write a job's records read of its rule, and renames its old fields.
-- Returns OK
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Tools = require 'lib.tools'

local job, mode, horizon = unpack(ARGV, 3, 5)
local backfills = { unpack(ARGV, 6) }
local key = Records.key_of(job)

Tools.allow_when_full()
local since, dropped = hmget(key, 'daysSince', 'droppedUndone')
redis.call('HSET', key, 'mode', mode, unpack(since and { 'since', since } or {}))
if dropped then
  redis.call('HINCRBY', key, 'dropped', dropped)
  redis.call('HDEL', key, 'droppedUndone')
end
Records.raise_horizon(job, horizon)
for _, member in ipairs(backfills) do
  redis.call('SADD', Records.key_of(job, 'backfills'), member)
end
return 'OK'
