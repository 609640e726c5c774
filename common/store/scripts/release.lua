-- release: releases an agent's lease, if this boot has it.
-- KEYS    8 the agent's lease  9, 10 as in `lease`; not used  11 agents:seen
-- ARGV    3 boot
-- Returns OK; FENCED: this boot does not have it
local Agents = require 'lib.agents'

if redis.call('HGET', KEYS[8], 'boot') ~= ARGV[3] then
  return 'FENCED'
end
redis.pcall('HSET', KEYS[11], by, Agents.seen_entry(KEYS[8], true))
redis.call('DEL', KEYS[8])
return 'OK'
