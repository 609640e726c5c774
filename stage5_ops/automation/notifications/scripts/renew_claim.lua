-- renew_claim: a sender keeps the queue of a notification that it is still sending.
-- Returns OK; SAME: this try has ended, or another sender has taken the notification
local Shared = require 'shared'
local Time = require 'lib.time'

local id, claim, taken_ms = unpack(ARGV, 3, 5)

local state, last_claim, waits_for_retry, queue, project =
  hmget(Shared.prefix .. id, 'state', 'claim', 'notBefore', 'queue', 'project')
if state ~= 'waiting' or claim ~= last_claim or waits_for_retry then
  return 'SAME'
end
redis.call('ZADD', Shared.timers_key(project or 'default'), 'XX', Time.now + taken_ms, queue)
return 'OK'
