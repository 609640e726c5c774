-- skip_refused_follower: drops a start that the gate has refused, and notes that in the follower's hash.
-- Returns OK; SAME: it is no longer due
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local Records = require 'stage5_ops.automation.open_work.scripts.records'

-- `owed` is as in leave_out_follower.lua.
local member, job, skip_json = unpack(ARGV, 3, 5)
local owed = decoded(ARGV[6])

if not redis.call('ZSCORE', space .. 'after:due', member) then
  return 'SAME'
end
if hmget(space .. 'job:' .. job, 'revision') then
  redis.call('HSET', space .. 'job:' .. job, 'lastSkip', skip_json)
end
local record = owed.piece and Records.read(job, owed.piece.id)
if Records.is_open(record or nil) then
  -- A repair can start it as this follower.
  record.follower = owed.follower
  record.follower.ended = hmget(space .. 'after:ends', member)
  Records.put(record)
end
Followers.drop_due_follower(member)
return 'OK'
