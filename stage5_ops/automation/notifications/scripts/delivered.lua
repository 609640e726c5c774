-- delivered: stores how a try to send a notification ended. Unless it still waits, the next one of its queue is due.
-- Returns OK; SAME: another sender has sent or taken it, or it has expired
local Shared = require 'shared'
local Time = require 'lib.time'

-- `outcome` is 'sent', 'failed', or 'waiting' for another try after `retry_ms`. If that would be more than `give_up_ms`
-- after its creation, it has failed. 'invalid' is 'failed' if it holds up others, and otherwise 'waiting'. A new message
-- shortens the wait to `soonest_ms`. `problem`, the receiver's `answer` and the sender's `claim` may be ''.
local id, outcome, retry_ms, problem, give_up_ms, answer, claim, soonest_ms = unpack(ARGV, 3, 10)

local notification = Shared.prefix .. id
local project = hmget(notification, 'project') or 'default'
Shared.enqueue_new(project)
local state, created, queue, last_claim = hmget(notification, 'state', 'createdAt', 'queue', 'claim')
if state ~= 'waiting' or not queue or claim ~= '' and claim ~= last_claim then
  return 'SAME'
end

local function finish(key)
  redis.call('HSET', key, 'state', state, 'triedAt', Time.stamp, 'error', problem)
  redis.call('HDEL', key, 'nextAt', 'notBefore', 'headers', 'newChat')
  Shared.advance(hmget(key, 'queue') or queue, project)
end

-- A test has arrived at `url`, so the messages of this project that were refused there are due again.
local function free_queues(url, of_project)
  local timers = Shared.timers_key(of_project)
  for _, other in ipairs(redis.call('ZRANGE', timers, 0, -1)) do
    local first = Shared.prefix .. (redis.call('LINDEX', Shared.queue_key(other), 0) or '')
    local its_url, refusal, not_before = hmget(first, 'url', 'error', 'notBefore')
    -- Without `notBefore`, a sender has it now.
    if not_before and refusal ~= '' then
      -- Another URL may be the same receiver, in a secret or in DTS_NOTIFY_URL. It gets its shortest wait.
      redis.call('ZADD', timers, 'LT', its_url == url and Time.now_text or not_before, other)
    end
  end
end

state = outcome
if state == 'invalid' then
  state = redis.call('LLEN', Shared.queue_key(queue)) > 1 and 'failed' or 'waiting'
end
if state == 'waiting' and Time.now + retry_ms > (Time.instant(created or '') or Time.now) + give_up_ms then
  state = 'failed'
end
if answer ~= '' then
  redis.call('HSET', notification, 'answer', answer)
end
if state == 'waiting' then
  redis.call('HSET', notification, 'triedAt', Time.stamp, 'error', problem, 'nextAt', Time.iso(Time.now + retry_ms),
    'notBefore', Time.now + soonest_ms)
  redis.call('ZADD', Shared.timers_key(project), Time.now + retry_ms, queue)
  return 'OK'
end
finish(notification)
if state == 'sent' and hmget(notification, 'event') == 'test' then
  -- The server's receivers also have queues in other projects.
  for _, name in ipairs(project == 'default' and redis.call('SMEMBERS', space .. 'notifications:sending') or { project }) do
    free_queues(hmget(notification, 'url'), name)
  end
end
-- It has also reported those that take_turn combined with it.
for other in string.gmatch(state == 'sent' and hmget(notification, 'combined') or '', '%S+') do
  if hmget(Shared.prefix .. other, 'state') == 'waiting' then
    finish(Shared.prefix .. other)
  end
end
return 'OK'
