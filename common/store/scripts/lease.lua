-- lease: an agent's boot takes or renews the right to run tasks, for a limited time.
-- KEYS    8 the agent's lease  9 agents:known  10 agents:evicted  11 agents:seen  12 for stage 5 (optional)
-- ARGV    3 boot  4 for how many ms  5 'new': only if nobody has it, or 'renew': only if this boot has it
--         then with 'new': field, value, ...
-- Returns OK; SAME: 'new', but this boot has it already; FENCED: another boot has it, it has expired, or this boot was
--         evicted; CONFLICT: stage 5 has given the name to another agent
local Agents = require 'lib.agents'
local Joined = require 'stage5.joined'
local Time = require 'lib.time'

local lease, known_agents, evicted, last_seen = KEYS[8], KEYS[9], KEYS[10], KEYS[11]
local boot, ttl = ARGV[3], tonumber(ARGV[4])
local holder = redis.call('HGET', lease, 'boot')
if redis.call('ZSCORE', evicted, boot) then
  return 'FENCED'
end
-- Another boot has the lease, or it has expired and this boot's tasks may run elsewhere by now.
if holder and holder ~= boot or not holder and ARGV[5] == 'renew' then
  return 'FENCED'
end
if not holder and Joined.name_is_reserved(KEYS[12], 6) then
  return 'CONFLICT'
end
-- Renewing must work while Redis is full, so it adds nothing that is there already.
if redis.call('SISMEMBER', known_agents, by) == 0 then
  redis.pcall('SADD', known_agents, by)
end
if not holder then
  redis.call('HSET', lease, 'boot', boot, 'startedAt', Time.stamp, unpack(ARGV, 6))
end
-- Redis deletes the lease unless the agent renews it in time.
redis.call('PEXPIRE', lease, ttl)
redis.pcall('HSET', last_seen, by, Agents.seen_entry(lease))
return (holder and ARGV[5] == 'new') and 'SAME' or 'OK'
