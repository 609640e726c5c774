-- skip_follower: drops a start whose value comes from a skipped step, and notes that in the follower's hash.
-- Returns OK; STALE_STATE: the start is kept, because people were told that it waits
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'

local due, job, troubles = unpack(KEYS, 8, 10)
local member, note_json = unpack(ARGV, 3, 4)

if redis.call('HEXISTS', troubles, member) == 1 then
  return 'STALE_STATE'
end
if redis.call('ZSCORE', due, member) and redis.call('EXISTS', job) == 1 then
  redis.call('HSET', job, 'lastSkip', note_json)
end
Followers.drop_due_follower(member)
return 'OK'
