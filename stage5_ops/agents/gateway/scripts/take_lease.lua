-- take_lease: a joined agent's boot takes its lease. It replaces a boot whose end it proves.
-- KEYS    8 the agent's lease  9 agents:known  10 agents:evicted  11 the prefix of leases  12 agents:joined
--         13 agents:credentials
-- ARGV    3 boot  4 for how many ms  5 a JSON object whose keys are the boots that have certainly ended
--         then: field, value, ...; `labels` are those that the caller has read
-- Returns {answer, the length of the lease in ms}
--         OK; SAME: this boot has it already; FENCED: another boot has it; TERMINAL: this boot was evicted, or its id
--         is that of another agent's boot; STALE_STATE: its labels have just changed
local Joined = require 'stage5.joined'
local Time = require 'lib.time'

local boot = ARGV[3]
local held = redis.call('HMGET', KEYS[8], 'boot', 'joined', 'leaseMs')
if redis.call('ZSCORE', KEYS[10], boot) then
  return { 'TERMINAL', 0 }
end
if held[1] == boot and held[2] then
  -- The length stays, because the agent may still count on an earlier answer.
  redis.call('PEXPIRE', KEYS[8], held[3])
  return { 'SAME', tonumber(held[3]) }
end
if held[1] and not (held[2] and cjson.decode(ARGV[5])[held[1]]) then
  return { 'FENCED', 0 }
end
-- Boots are evicted by their ids alone, so evicting a copy of an id would end its owner, too.
for _, agent in ipairs(redis.call('SMEMBERS', KEYS[9])) do
  if redis.pcall('HGET', KEYS[11] .. agent, 'boot') == boot then
    return { 'TERMINAL', 0 }
  end
end
-- A label that an admin has just removed must not come back with the lease: it could give the agent secrets.
local identity = decoded(redis.call('HGET', KEYS[13], redis.call('HGET', KEYS[12], by) or ''))
for at = 6, identity.labels and #ARGV or 0, 2 do
  if ARGV[at] == 'labels' and not Joined.same_labels(decoded(ARGV[at + 1]), decoded(identity.labels)) then
    return { 'STALE_STATE', 0 }
  end
end
-- First, because a full Redis refuses nothing after a deletion. Without agents it would never get room again.
redis.call('DEL', KEYS[8])
redis.call('SADD', KEYS[9], by)
redis.call('HSET', KEYS[8], 'boot', boot, 'startedAt', Time.stamp, 'joined', '1', 'leaseMs', ARGV[4], unpack(ARGV, 6))
redis.call('PEXPIRE', KEYS[8], ARGV[4])
return { 'OK', tonumber(ARGV[4]) }
