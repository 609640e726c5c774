-- postpone_follower: stores why a follower could not start, and when it is tried again. Without a reason, drops the start.
-- Returns 1 if that start has failed for the first time
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local Time = require 'lib.time'

local due, troubles = KEYS[8], KEYS[10]
local member, why, again_ms = unpack(ARGV, 3, 5) -- `why` is text, encoded phrases or ''.

if why == '' then
  Followers.drop_due_follower(member)
elseif redis.call('ZSCORE', due, member) then
  redis.call('ZADD', due, Time.now + again_ms, member)
  return redis.call('HSET', troubles, member, why)
end
return 0
