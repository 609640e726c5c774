-- take_over_work: moves one batch of records from a renamed job to the new one. After the last, it moves the rule.
-- Returns MORE; OK: all is moved; STALE_STATE: the job was changed, or somebody else has finished the move
local Moving = require 'stage5_ops.automation.open_work.scripts.moving'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Shared = require 'shared'

-- `rule` and `marks` (JSON) are those from which the update of the job goes on. The old rule has depended on `sources`.
local job, rule, marks, sources = ARGV[3], ARGV[5], ARGV[6], decoded(ARGV[7])
local BATCH = 100
local key = Records.key_of(job)
local old = hmget(key, 'renamedFrom')

local function some_ids()
  local ids = {}
  for _, list in ipairs(Records.LISTS) do
    ids = ids[1] and ids or redis.call('ZRANGE', Records.key_of(old, 'list:' .. list), 0, BATCH - 1)
  end
  return ids
end

local function move_record(record)
  local piece = {}
  Records.take_piece(piece, record)
  piece.job = job
  for _, start in pairs({ follower = record.follower, wanted = record.wanted }) do
    start.member = job .. string.match(start.member, ' .*')
  end
  Moving.move(record, piece)
end

local function move_backfills()
  for _, member in ipairs(redis.call('SMEMBERS', Records.key_of(old, 'backfills'))) do
    local schedule, time = string.match(member, '^(%S+)( .*)')
    redis.call('SADD', Records.key_of(job, 'backfills'), (schedule == old and job or schedule) .. time)
  end
  redis.call('UNLINK', Records.key_of(old, 'backfills'), Records.key_of(old, 'for-followers'),
    Records.key_of(old, 'to-check'))
end

local function move_rule()
  local horizon, since, dropped = hmget(Records.key_of(old), 'horizon', 'since', 'dropped')
  Records.raise_horizon(job, horizon or '')
  if since and since < (hmget(key, 'since') or '~') then
    redis.call('HSET', key, 'since', since)
  end
  redis.call('HINCRBY', key, 'dropped', dropped or 0)
  redis.call('HSET', key, 'rule', rule, 'marks', marks)
  redis.call('HDEL', Records.key_of(old), 'rule', 'marks', 'mode', 'because', 'horizon', 'since', 'dropped')
  for _, source in ipairs(sources) do
    redis.call('SREM', Records.key_of(source, 'users'), old)
  end
end

if not (old and Shared.is_current()) then
  return 'STALE_STATE'
end
-- New decisions must come after those of the old job.
local behind = (hmget(Records.key_of(old), 'tick') or 0) - (hmget(key, 'tick') or 0)
redis.call('HINCRBY', key, 'tick', string.format('%d', math.max(behind, 0)))
local ids = some_ids()
for _, id in ipairs(ids) do
  move_record(Records.read(old, id))
end
if ids[1] then
  return 'MORE'
end
move_backfills()
move_rule()
redis.call('HDEL', key, 'renamedFrom')
-- Whoever has read the job before has to begin again.
redis.call('HINCRBY', key, 'changes', 1)
return 'OK'
