-- put_rule: stores the new rule of a job. Nothing stays of a removed one whose days did not count.
-- Returns OK; STALE_STATE: the job was changed again, or somebody else has stored the rule
local Changes = require 'stage5_ops.automation.open_work.scripts.changes'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Shared = require 'shared'
local Time = require 'lib.time'

-- `rule` and `marks` are JSON for Python. `summary` has what the scripts need of the rule (rules/rule_store.py).
local job, rule, marks, summary = ARGV[3], ARGV[5], ARGV[6], decoded(ARGV[7])
local key = Records.key_of(job)
local MOST_SUPERSEDED = 400

local function set_or_delete(hash, field, value)
  redis.call(value and 'HSET' or 'HDEL', hash, field, unpack(value and { value } or {}))
end

-- The job now says whether a newer success has made up for a failure.
local function decide_superseded(is_dated)
  for _, id in ipairs(redis.call('ZRANGE', Records.key_of(job, 'list:failed'), 0, MOST_SUPERSEDED - 1)) do
    local record = Records.read(job, id)
    if record.state == 'superseded' then
      record.success = record.supersededBy
      Records.decide(record, is_dated and 'failed' or 'done')
      Records.put(record)
    end
  end
end

if not (hmget(key, 'changedAt') and Shared.is_current()) then
  return 'STALE_STATE'
end
for _, source in ipairs(summary.oldSources) do
  redis.call('SREM', Records.key_of(source, 'users'), job)
end
for _, source in ipairs(summary.sources) do
  redis.call('SADD', Records.key_of(source, 'users'), job)
end
local was_last = Records.mode_of(job) == 'last'
local is_dated = summary.mode ~= 'last'
set_or_delete(space .. 'works:dated', job, is_dated and not summary.isRemoved and summary.leader)
if summary.isRemoved and not is_dated then
  Changes.forget(job)
  return 'OK'
end
redis.call('HDEL', key, 'changedAt')
-- Whoever is still working with the old rule has to begin again.
redis.call('HINCRBY', key, 'changes', 1)
redis.call('HSET', key, 'rule', rule, 'marks', marks, 'mode', summary.mode, 'keying', summary.keying)
redis.call('HSET', key, 'because', summary.because)
if was_last and (summary.because == 'declared' or is_dated) then
  decide_superseded(is_dated)
end
set_or_delete(key, 'since', is_dated and (hmget(key, 'since') or Time.stamp))
Records.raise_horizon(job, summary.horizon)
-- Its pieces may have other inputs now.
local to_check = Records.key_of(job, 'to-check')
local undone = Records.key_of(job, summary.hasInputs and 'list:undone' or 'list:blocked')
redis.call('ZUNIONSTORE', to_check, 3, to_check, Records.key_of(job, 'list:blocked'), undone, 'WEIGHTS', 0, 0, 0)
if hmget(space .. 'job:' .. job, 'revision') then
  set_or_delete(space .. 'job:' .. job, 'dayZone', summary.zone ~= '' and summary.zone)
end
return 'OK'
