-- open_gap: lists the work in a gap of a schedule that is neither done, closed nor listed, and uses up the gap.
-- Returns OK; STALE_STATE: somebody else has done that
local Gaps = require 'stage5_ops.automation.gaps.scripts.gaps'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local Shared = require 'shared'
local Time = require 'lib.time'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'

-- `seen` is the gap as the caller read it. `owed` is an Owed (left_out_store.py).
local job, seen = ARGV[3], ARGV[4]
local owed = decoded(ARGV[5])

if redis.call('LREM', Gaps.gaps_key(job), 1, seen) == 0 then
  return 'STALE_STATE'
end
local gap = decoded(seen)
local waiting = hmget(space .. 'schedule:' .. gap.schedule, 'waiting') or ''
local forgotten_until = WorkRecords.settled_dropped_until(job)

-- A backfill after a change can have used this time for another day.
local function has_run_for_its_day(run)
  local day = string.match(run.params, '"%d%d%d%d%-%d%d%-%d%d"')
  local params = hmget(space .. 'task:' .. run.run_id, 'jobParams') or hmget(space .. 'workflow:' .. run.run_id, 'jobParams')
  return Shared.has_run(run) and not (day and params and not string.find(params, day, 1, true))
end

-- A scheduler of an earlier release keeps no account, so a gap can include times that it has handled.
local function was_handled(run)
  local time = Time.instant(run.planned_at)
  local waits = string.find(waiting .. ' ', string.match(run.run_id, '[%dT]+Z$') .. ' ', 1, true)
  return waits or has_run_for_its_day(run) or time <= forgotten_until
    or LeftOut.is_left_by_pause(job, gap.schedule, time / 1000)
end

-- The end of such a run opens the work, unless it succeeds.
local function has_stand_in(known)
  local name = known.running and known.running.run
  return name and hmget(space .. name, 'standsInFor') and OpenWork.record_if_cancelled(name)
end

Shared.open_runs(job, owed, function(known, run, record)
  -- Earlier releases don't know the other reasons.
  record.reason = gap.reason == 'unknown' and 'unknown' or 'missed'
  record.gap = gap.reason ~= record.reason and gap.reason or nil
  -- After a change, the run of this time may do another day.
  if not (gap.before or gap.after) and was_handled(run) then
    return false
  end
  local is_accounted_for = known.open or known.done or known.closed or has_stand_in(known)
  return not is_accounted_for, known.done and known.done.schedule ~= gap.schedule
end)
if owed.dropped > 0 then
  redis.call('HINCRBY', space .. 'work:' .. job, 'droppedUndone', owed.dropped)
end
if owed.rest ~= '' then
  gap.first = Time.instant((string.gsub(owed.rest, 'Z$', '.000Z'))) / 1000
  redis.call('LPUSH', Gaps.gaps_key(job), cjson.encode(gap))
elseif redis.call('EXISTS', Gaps.gaps_key(job)) == 0 then
  redis.call('SREM', space .. 'works:gaps', job)
end
return 'OK'
