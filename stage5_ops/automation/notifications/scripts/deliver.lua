-- deliver: a sender takes the first notification of each queue that is due. For a while nobody gets anything else from
-- these queues; if the sender is killed, the same notifications are due again then.
-- Returns per notification its hash as a flat list.
-- A restored system on hold sends only the message about its hold, whose receiver is in its own settings.
local Agents = require 'lib.agents'
local Shared = require 'shared'
local Time = require 'lib.time'

local most, taken_ms, project = tonumber(ARGV[3]), ARGV[4], ARGV[5]

local function is_about_hold(id)
  local event, about, url = hmget(Shared.prefix .. id, 'event', 'about', 'url')
  return string.find(event or '', '^system%.') and about == 'on-hold' and url == ''
end

Shared.enqueue_new(project)
local held, timers, taken = Agents.on_hold(), Shared.timers_key(project), {}
for _, queue in ipairs(redis.call('ZRANGEBYSCORE', timers, '-inf', Time.now, 'LIMIT', 0, held and -1 or most)) do
  local may_send = not held or is_about_hold(redis.call('LINDEX', Shared.queue_key(queue), 0) or '')
  local id = may_send and #taken < most and Shared.advance(queue, project)
  if id then
    local notification = Shared.prefix .. id
    redis.call('HINCRBY', notification, 'tries', 1)
    redis.call('HINCRBY', notification, 'claim', 1)
    redis.call('HDEL', notification, 'notBefore')
    redis.call('ZADD', timers, Time.now + taken_ms, queue)
    taken[#taken + 1] = redis.call('HGETALL', notification)
  end
end
return taken
