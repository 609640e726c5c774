-- leave_out_follower: drops a start if the follower is paused, or was when the run before it ended; or if the
-- system of a backup may have done its day.
-- Returns OK; SAME: nothing stops it, or it is no longer due
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Restores = require 'stage5_ops.automation.open_work.scripts.restores'
local Time = require 'lib.time'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local member, job, note_json = unpack(ARGV, 3, 5)
local note = { params = ARGV[6], given = ARGV[7], untrusted = ARGV[8] }

-- Returns whether each day of the follower counts, and the job before it has only caught up after a restore.
local function is_unknown(ended)
  local hold = decoded(redis.call('LINDEX', space .. 'restore:holds', -1))
  local planned = not ended.standsInFor and ended.planned
  return hold.resumedAt and planned and hold.backupAt < planned and planned <= hold.resumedAt
    and WorkRules.read({ id = job, kind = 'job' }).repair == 'all'
    and WorkRules.read({ id = ended.job, kind = 'job' }).repair == 'last'
    and (decoded(hmget(space .. 'job:' .. job, 'summary')).after or {}).when ~= 'failure'
end

local ended = decoded(hmget(space .. 'after:ends', member))
local waited_in_backup = ended.at and ended.at <= Restores.restored_at()
if is_unknown(ended) or waited_in_backup and WorkRules.read({ id = job, kind = 'job' }).once then
  note.reason = 'unknown'
  LeftOut.note_follower(job, member, note)
elseif not (ended.at and Pauses.stopping(Pauses.periods_of(job), Time.instant(ended.at))) then
  return 'SAME'
elseif hmget(space .. 'job:' .. job, 'revision') then
  redis.call('HSET', space .. 'job:' .. job, 'lastSkip', note_json)
  LeftOut.note_follower(job, member, note)
end
Followers.drop_due_follower(member)
return 'OK'
