-- release: releases an agent's lease, if this boot has it.
-- Returns OK; FENCED: this boot does not have it
local Agents = require 'lib.agents'

-- It gets the same keys as lease.lua.
local lease, last_seen, boot = KEYS[8], KEYS[11], ARGV[3]

if redis.call('HGET', lease, 'boot') ~= boot then
  return 'FENCED'
end
redis.pcall('HSET', last_seen, by, Agents.seen_entry(lease, true))
redis.call('DEL', lease)
return 'OK'
