-- defer: stores why ready tasks can't run now. They stay PENDING, but can leave the queue for a while, so that the
-- tasks behind them are read. Such tasks are listed as unplaceable as long as this is repeated.
-- KEYS    8 leader:epoch  9 queue:pending  10 queue:delayed  11 tasks:unplaceable
--         then per task: hash
-- ARGV    3 epoch
--         then per task: id, for how many ms it leaves the queue (0: it stays), the reason as JSON, its ids or ''
-- Returns OK; FENCED: the epoch is old
local Leader = require 'lib.leader'
local Time = require 'lib.time'

if Leader.fenced(KEYS[8], ARGV[3]) then
  return 'FENCED'
end
local NOTED_FOR = 30000
redis.call('ZREMRANGEBYSCORE', KEYS[11], '-inf', Time.now - NOTED_FOR)
local k = 12
for at = 4, #ARGV, 4 do
  local id, aside = ARGV[at], tonumber(ARGV[at + 1])
  if fields(KEYS[k], 'status') == 'PENDING' and redis.call('ZSCORE', KEYS[9], id) then
    redis.call('HSET', KEYS[k], 'waiting', ARGV[at + 2])
    if ARGV[at + 3] ~= '' then
      redis.call('HSET', KEYS[k], 'waitingIds', ARGV[at + 3])
    end
    if aside > 0 then
      redis.call('ZREM', KEYS[9], id)
      redis.call('ZADD', KEYS[10], Time.now + aside, id)
      redis.call('ZADD', KEYS[11], Time.now, id)
      redis.call('PEXPIRE', KEYS[11], NOTED_FOR)
    end
  end
  k = k + 1
end
return 'OK'
