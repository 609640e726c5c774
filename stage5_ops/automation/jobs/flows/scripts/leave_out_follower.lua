-- leave_out_follower: drops a start if the follower is paused, or was when the run before it ended; or if the
-- system of a backup may have done its day. Its work is then owed.
-- Returns OK; SAME: nothing stops it, or it is no longer due; STALE_STATE: its rule has changed
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local Owing = require 'stage5_ops.automation.open_work.scripts.owing'
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Restores = require 'stage5_ops.automation.open_work.scripts.restores'
local Time = require 'lib.time'
local WorkGate = require 'stage5_ops.automation.open_work.scripts.gate'

-- `owed` is described in owing.lua. It is empty if the next run of the follower makes up for this one.
local member, job, skip_json = unpack(ARGV, 3, 5)
local owed = decoded(ARGV[6])

-- Returns whether the job before it has only caught up after a restore.
local function follows_catch_up(ended)
  local hold = decoded(redis.call('LINDEX', space .. 'restore:holds', -1))
  local planned = not ended.standsInFor and ended.planned
  return hold.resumedAt and planned and hold.backupAt < planned and planned <= hold.resumedAt
    and Records.mode_of(ended.job) == 'last'
    and (decoded(hmget(space .. 'job:' .. job, 'summary')).after or {}).when ~= 'failure'
end

local ended = decoded(hmget(space .. 'after:ends', member))
local is_dated = owed.piece and Records.mode_of(job) ~= 'last'
if not ended.at then
  return 'SAME'
elseif is_dated and (follows_catch_up(ended) or ended.at <= Restores.restored_at()) then
  owed.reason = 'unknown'
elseif not Pauses.stopping(Pauses.periods_of(job), Time.instant(ended.at)) then
  return 'SAME'
end
if owed.piece and WorkGate.is_outdated(owed.piece) then
  return 'STALE_STATE'
elseif owed.piece then
  owed.pausedAt = ended.at
  owed.follower.ended = hmget(space .. 'after:ends', member)
  Owing.owe(owed)
end
if owed.reason ~= 'unknown' and hmget(space .. 'job:' .. job, 'revision') then
  redis.call('HSET', space .. 'job:' .. job, 'lastSkip', skip_json)
end
Followers.drop_due_follower(member)
return 'OK'
