-- take_lease: a joined agent's boot takes its lease. It replaces a boot whose end it proves.
-- Returns {answer, the length of the lease in ms}
--         OK; SAME: this boot has it already; FENCED: another boot has it; TERMINAL: this boot was evicted, or its id
--         is that of another agent's boot; STALE_STATE: its labels have just changed
local Joined = require 'stage5_ops.agents.enrollment.scripts.joined'
local Time = require 'lib.time'

local lease, known_agents, evicted, lease_prefix, joined_agents, credentials, by_boot = unpack(KEYS, 8, 14)
-- `ended_boots` is a JSON object whose keys are the boots that have certainly ended.
local boot, lease_ms, ended_boots, boot_score = unpack(ARGV, 3, 6)
-- Field, value, ...; `labels` are those that the caller has read.
local about = { unpack(ARGV, 7) }

local function any_has_boot(agents)
  for _, agent in ipairs(agents) do
    if redis.pcall('HGET', lease_prefix .. agent, 'boot') == boot then
      return true
    end
  end
end

local holder, joined, granted_ms = unpack(redis.call('HMGET', lease, 'boot', 'joined', 'leaseMs'))
if redis.call('ZSCORE', evicted, boot) then
  return { 'TERMINAL', 0 }
end
if holder == boot and joined then
  -- The length stays, because the agent may still count on an earlier answer.
  redis.call('PEXPIRE', lease, granted_ms)
  return { 'SAME', tonumber(granted_ms) }
end
if holder and not (joined and cjson.decode(ended_boots)[holder]) then
  return { 'FENCED', 0 }
end
-- Boots are evicted by their ids alone, so evicting a copy of an id would end its owner, too.
if any_has_boot(redis.call('ZRANGEBYSCORE', by_boot, boot_score, boot_score)) then
  return { 'TERMINAL', 0 }
end
-- Direct agents are not in that index.
local all_indexed = redis.call('ZCARD', by_boot) == redis.call('SCARD', known_agents)
if not all_indexed and any_has_boot(redis.call('ZDIFF', 2, known_agents, by_boot)) then
  return { 'TERMINAL', 0 }
end
-- A label that an admin has just removed must not come back with the lease: it could give the agent secrets.
local identity = decoded(redis.call('HGET', credentials, redis.call('HGET', joined_agents, by) or ''))
for at = 1, identity.labels and #about or 0, 2 do
  if about[at] == 'labels' and not Joined.same_labels(decoded(about[at + 1]), decoded(identity.labels)) then
    return { 'STALE_STATE', 0 }
  end
end
-- First, because a full Redis refuses nothing after a deletion. Without agents it would never get room again.
redis.call('DEL', lease)
redis.call('SADD', known_agents, by)
redis.call('ZADD', by_boot, boot_score, by)
redis.call('HSET', lease, 'boot', boot, 'startedAt', Time.stamp, 'joined', '1', 'leaseMs', lease_ms, unpack(about))
redis.call('PEXPIRE', lease, lease_ms)
return { 'OK', tonumber(lease_ms) }
