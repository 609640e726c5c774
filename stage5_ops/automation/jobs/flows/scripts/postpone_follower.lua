-- postpone_follower: stores why a follower could not start, and when it is tried again. Without a reason, drops the start.
-- KEYS    8 after:due  9 after:ends  10 after:troubles
-- ARGV    3 the member of after:due  4 the reason, as text or encoded phrases, or ''  5 ms until the next try
-- Returns 1 if that start has failed for the first time
local Followers = require 'stage5.followers'
local Time = require 'lib.time'

local member, why, again = unpack(ARGV, 3, 5)
if why == '' then
  Followers.drop_due_follower(member)
elseif redis.call('ZSCORE', KEYS[8], member) then
  redis.call('ZADD', KEYS[8], Time.now + again, member)
  return redis.call('HSET', KEYS[10], member, why)
end
return 0
