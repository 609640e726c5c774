-- leave_out_follower: drops a start if the follower is paused, or was when the run before it ended.
-- Returns OK; SAME: no pause stops it, or it is no longer due
local Followers = require 'stage5.followers'
local LeftOut = require 'stage5.left_out'
local Pauses = require 'stage5.pauses'
local Time = require 'lib.time'

local member, job, note_json = unpack(ARGV, 3, 5)
local params, given, untrusted = unpack(ARGV, 6, 8)

local ended = decoded(hmget(space .. 'after:ends', member))
if not (ended.at and Pauses.stopping(Pauses.periods_of(job), Time.instant(ended.at))) then
  return 'SAME'
end
if hmget(space .. 'job:' .. job, 'revision') then
  redis.call('HSET', space .. 'job:' .. job, 'lastSkip', note_json)
  LeftOut.note_follower(job, member, params, given, untrusted)
end
Followers.drop_due_follower(member)
return 'OK'
