-- evict: the leading scheduler ends the lease of an agent's boot. This boot can't renew it, or get another one.
-- KEYS    8 leader:epoch  9 the agent's lease  10 agents:evicted
-- ARGV    3 epoch  4 boot  5 for how many ms to remember it
-- Returns OK; SAME: evicted before; FENCED: the epoch is old
local Leader = require 'lib.leader'
local Time = require 'lib.time'

if Leader.fenced(KEYS[8], ARGV[3]) then
  return 'FENCED'
end
redis.call('ZREMRANGEBYSCORE', KEYS[10], '-inf', Time.now)
local known = redis.call('ZADD', KEYS[10], Time.now + tonumber(ARGV[5]), ARGV[4]) == 0
if redis.call('HGET', KEYS[9], 'boot') == ARGV[4] then
  redis.call('DEL', KEYS[9])
end
return known and 'SAME' or 'OK'
