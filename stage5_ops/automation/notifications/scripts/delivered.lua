-- delivered: stores how a try to send a notification ended.
-- KEYS  8 notifications:due  9 the notification  10 notifications:due:0.3  11 notifications:due:0.6  12 the prefix of notifications
-- ARGV  3 id  4 'sent', 'failed', or 'waiting' for another try  5 after how many ms that follows  6 what went wrong, or ''
--       7 for how many ms it is tried; if the next try would come later, it has failed  8 the receiver's answer, or ''
-- Returns OK; SAME: another sender has sent it, or it has expired
local Time = require 'lib.time'

local state, created, own_needs, project = fields(KEYS[9], 'state', 'createdAt', 'needs', 'project')
local function due_set(needs)
  return project and KEYS[8] .. ':of:' .. project or needs == '0.6' and KEYS[11] or needs and KEYS[10] or KEYS[8]
end
local due = due_set(own_needs)
if state ~= 'waiting' then
  redis.call('ZREM', due, ARGV[3])
  return 'SAME'
end
state = ARGV[4]
if state == 'waiting' and Time.now + ARGV[5] > (Time.instant(created or '') or Time.now) + ARGV[7] then
  state = 'failed'
end
redis.call('HSET', KEYS[9], 'state', state, 'triedAt', Time.stamp, 'error', ARGV[6])
if ARGV[8] ~= '' then
  redis.call('HSET', KEYS[9], 'answer', ARGV[8])
end
if state == 'waiting' then
  redis.call('HSET', KEYS[9], 'nextAt', Time.iso(Time.now + ARGV[5]))
  redis.call('ZADD', due, Time.now + ARGV[5], ARGV[3])
else
  redis.call('HDEL', KEYS[9], 'nextAt', 'headers')
  redis.call('ZREM', due, ARGV[3])
end
-- It has also reported those that take_turn combined with it.
for id in string.gmatch(state == 'sent' and fields(KEYS[9], 'combined') or '', '%S+') do
  local other_state, other_needs = fields(KEYS[12] .. id, 'state', 'needs')
  if other_state == 'waiting' then
    redis.call('HSET', KEYS[12] .. id, 'state', 'sent', 'triedAt', Time.stamp, 'error', '')
    redis.call('HDEL', KEYS[12] .. id, 'nextAt', 'headers')
    redis.call('ZREM', due_set(other_needs), id)
  end
end
return 'OK'
