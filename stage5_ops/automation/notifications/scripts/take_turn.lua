-- take_turn: decides whether a notification may be sent to its chat now.
-- Each lane has a bucket of turns. The first notification that finds it empty waits for the next turn, and those that come
-- meanwhile are added to its field `combined`. All lanes together also keep to the chat's limit, and to one message
-- a second.
-- Returns 0 to send it now; otherwise after how many ms to ask again
local Agents = require 'lib.agents'
local Shared = require 'shared'
local Time = require 'lib.time'

-- `lane` is '' for a test, which only keeps to the limit. A bucket holds `burst` turns, and gets another after `refill` ms.
-- The chat takes `limit` messages in `period` ms.
local chat, prefix = KEYS[8], KEYS[9]
local id, lane = ARGV[3], ARGV[4]
local burst, refill, limit, period = tonumber(ARGV[5]), tonumber(ARGV[6]), tonumber(ARGV[7]), tonumber(ARGV[8])

local GAP, OVERDUE, LONGEST_LIST, MOST_COMBINED = 1000, 5000, 27000, 1000
-- If the combined message has not arrived by then, each of its parts is tried again.
local COMBINED_FOR = 600000
local own = prefix .. id

local function wait_for_bucket()
  local full_at, first = hmget(chat, lane .. ':fullAt', lane .. ':first')
  -- A later time is from a clock that was wrong.
  full_at = tonumber(full_at or 0) <= Time.now + burst * refill and tonumber(full_at or 0) or 0
  local wait = full_at - (burst - 1) * refill - Time.now
  if first and first ~= id and wait > -OVERDUE and not Agents.on_hold() then
    local state, combined = hmget(prefix .. first, 'state', 'combined')
    combined = (combined or '') .. ' ' .. id .. (hmget(own, 'combined') or '')
    if state == 'waiting' and #combined <= LONGEST_LIST then
      redis.call('HSET', prefix .. first, 'combined', combined)
      redis.call('HDEL', own, 'combined')
      return COMBINED_FOR
    end
  end
  if wait > 0 then
    redis.call('HSET', chat, lane .. ':first', id)
    redis.call('HSETNX', own, 'combined', '')
    return wait
  end
  redis.call('HDEL', chat, lane .. ':first')
  redis.call('HSET', chat, lane .. ':fullAt', string.format('%.0f', math.max(full_at, Time.now) + refill))
  redis.call('HSET', own, 'hasTurn', 1)
end

local function wait_for_limit()
  local sent = {}
  for at in string.gmatch(hmget(chat, 'sent') or '', '%d+') do
    sent[#sent + 1] = Time.now - period < tonumber(at) and tonumber(at) <= Time.now and at or nil
  end
  if #sent >= limit then
    redis.call('HSETNX', own, 'combined', '')
    return sent[1] + period - Time.now
  elseif lane ~= '' and sent[1] and sent[#sent] + GAP > Time.now then
    return sent[#sent] + GAP - Time.now
  end
  redis.call('HSET', chat, 'sent', table.concat(sent, ' ') .. ' ' .. Time.now_text)
  redis.call('HDEL', own, 'hasTurn')
end

-- A message that had to wait also reports those behind it, and behind each of its parts, in the order of their queues.
local function combine_queues(parts)
  local ids, seen = {}, {}
  for part in string.gmatch(id .. parts, '%S+') do
    local part_state, queue = hmget(prefix .. part, 'state', 'queue')
    if part_state == 'waiting' and queue and not seen[queue] then
      seen[queue] = true
      for _, other in ipairs(redis.call('LRANGE', Shared.queue_key(queue), 0, math.max(0, MOST_COMBINED - #ids))) do
        ids[#ids + 1] = other
      end
    end
  end
  redis.call('HSET', own, 'combined', ' ' .. table.concat(ids, ' '))
end

local state, has_turn, parts = hmget(own, 'state', 'hasTurn', 'combined')
if lane ~= '' and state ~= 'waiting' then
  -- A combined message has reported it meanwhile.
  return GAP
end
local wait = lane ~= '' and not has_turn and wait_for_bucket() or wait_for_limit()
if wait and lane ~= '' then
  redis.call('HINCRBY', own, 'tries', -1)
elseif parts and not wait then
  combine_queues(parts)
end
redis.call('PEXPIRE', chat, 2 * period)
return wait or 0
