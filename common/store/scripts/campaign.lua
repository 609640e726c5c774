-- campaign: a candidate becomes the leader if there is none, or extends its own term, for a limited time.
-- Returns the epoch; 0 if another candidate leads
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- The candidate's `token` is new for each candidacy.
local election, term_ms, token = KEYS[8], tonumber(ARGV[3]), ARGV[4]

local leader_token, epoch, term_ends = unpack(redis.call('HMGET', election, 'token', 'epoch', 'until'))
local has_leader = (tonumber(term_ends) or 0) > Time.now
local is_own_term = leader_token == token
if has_leader and not is_own_term then
  return '0'
end

-- Larger than all earlier epochs, even if Redis lost the last one.
if not has_leader then
  local seconds, fraction = unpack(Time.clock)
  local micros = tonumber(seconds) * 1000000 + tonumber(fraction)
  epoch = string.format('%.0f', math.max((tonumber(epoch) or 0) + 1, micros))
end
Tools.allow_when_full()
redis.call('HSET', election, 'candidate', by, 'token', token, 'epoch', epoch, 'until', Time.now + term_ms)
return epoch
