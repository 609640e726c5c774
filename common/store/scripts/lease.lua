-- lease: an agent's boot takes or renews the right to run tasks, for a limited time.
-- Returns OK; SAME: 'new', but this boot has it already; FENCED: another boot has it, it has expired, or this boot was
--         evicted; CONFLICT: stage 5 has given the name to another agent
local Agents = require 'lib.agents'
local Hooks = require 'hooks'
local Time = require 'lib.time'

-- `mode` is 'new': only if nobody has the lease, or 'renew': only if this boot has it. `lease_fields` are the fields
-- and values of a new lease.
local lease, known_agents, evicted_boots, last_seen, reserved_names = unpack(KEYS, 8, 12)
local agent = by
local boot, ttl_ms, mode = ARGV[3], tonumber(ARGV[4]), ARGV[5]
local first_field_index = 6
local lease_fields = { unpack(ARGV, first_field_index) }

local holder = redis.call('HGET', lease, 'boot')
if redis.call('ZSCORE', evicted_boots, boot) then
  return 'FENCED'
end
-- Another boot has the lease, or it has expired and this boot's tasks may run elsewhere by now.
if holder and holder ~= boot or not holder and mode == 'renew' then
  return 'FENCED'
end
if not holder and Hooks.refuse.lease(reserved_names, first_field_index) then
  return 'CONFLICT'
end
-- Renewing must work while Redis is full, so it adds nothing that is there already.
if redis.call('SISMEMBER', known_agents, agent) == 0 then
  redis.pcall('SADD', known_agents, agent)
end
if not holder then
  redis.call('HSET', lease, 'boot', boot, 'startedAt', Time.stamp, unpack(lease_fields))
end
-- Redis deletes the lease unless the agent renews it in time.
redis.call('PEXPIRE', lease, ttl_ms)
redis.pcall('HSET', last_seen, agent, Agents.seen_entry(lease))
return (holder and mode == 'new') and 'SAME' or 'OK'
