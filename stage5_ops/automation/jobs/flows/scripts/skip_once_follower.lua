-- skip_once_follower: drops a start that the follower's `once` has refused, and notes that in the follower's hash.
-- Returns OK; SAME: it is no longer due
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local Time = require 'lib.time'

-- `state` is that of the obstacle (once.lua). If it is 'running', the refusal has passed the day to that run.
local member, job, skip_json, state = unpack(ARGV, 3, 6)
local note = { params = ARGV[7], given = ARGV[8], untrusted = ARGV[9], reason = 'unknown' }

if not redis.call('ZSCORE', space .. 'after:due', member) then
  return 'SAME'
end
local ended = decoded(hmget(space .. 'after:ends', member))
local schedule = string.match(ended.startedBy or '', '^schedule:(.+)') or ended.standsInFor
if hmget(space .. 'job:' .. job, 'revision') then
  redis.call('HSET', space .. 'job:' .. job, 'lastSkip', skip_json)
  if state == 'unknown' or state == 'forgotten' then
    LeftOut.note_follower(job, member, note)
  elseif state == 'done' and schedule and ended.planned then
    -- The earlier run may have been a step, or was started without its followers.
    local day = { schedule = schedule, params = note.params, plannedAt = ended.planned }
    day.createdAt = Time.stamp
    day.failedAt = Time.stamp
    LeftOut.note_unstarted_followers(job, day, '')
  end
end
Followers.drop_due_follower(member)
return 'OK'
