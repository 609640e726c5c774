-- delivered: stores how a try to send a notification ended.
-- Returns OK; SAME: another sender has sent it, or it has expired
local Time = require 'lib.time'

local due, notification, due_0_3, due_0_6, prefix = unpack(KEYS, 8, 12)
-- `outcome` is 'sent', 'failed', or 'waiting' for another try after `retry_ms`. If that would be more than `give_up_ms`
-- after its creation, it has failed. `problem` and the receiver's `answer` may be ''.
local id, outcome, retry_ms, problem, give_up_ms, answer = unpack(ARGV, 3, 8)

local state, created, own_needs, project = hmget(notification, 'state', 'createdAt', 'needs', 'project')
local function due_set(needs)
  return project and due .. ':of:' .. project or needs == '0.6' and due_0_6 or needs and due_0_3 or due
end
local own_set = due_set(own_needs)
if state ~= 'waiting' then
  redis.call('ZREM', own_set, id)
  return 'SAME'
end
state = outcome
if state == 'waiting' and Time.now + retry_ms > (Time.instant(created or '') or Time.now) + give_up_ms then
  state = 'failed'
end
redis.call('HSET', notification, 'state', state, 'triedAt', Time.stamp, 'error', problem)
if answer ~= '' then
  redis.call('HSET', notification, 'answer', answer)
end
if state == 'waiting' then
  redis.call('HSET', notification, 'nextAt', Time.iso(Time.now + retry_ms))
  redis.call('ZADD', own_set, Time.now + retry_ms, id)
else
  redis.call('HDEL', notification, 'nextAt', 'headers')
  redis.call('ZREM', own_set, id)
end
-- It has also reported those that take_turn combined with it.
for other in string.gmatch(state == 'sent' and hmget(notification, 'combined') or '', '%S+') do
  local other_state, other_needs = hmget(prefix .. other, 'state', 'needs')
  if other_state == 'waiting' then
    redis.call('HSET', prefix .. other, 'state', 'sent', 'triedAt', Time.stamp, 'error', '')
    redis.call('HDEL', prefix .. other, 'nextAt', 'headers')
    redis.call('ZREM', due_set(other_needs), other)
  end
end
return 'OK'
