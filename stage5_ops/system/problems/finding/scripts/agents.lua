-- agents: reads the state of all agents at one moment. It writes nothing.
-- Returns {drained agents, {quarantined agent, until when (ms), ...}, then per agent {id, its lease as JSON}, or without
--         a lease {id, '', its entry in agents:seen, '1' if it is joined and the leader has not given it up}}

-- `names` are the fields to read of each lease; the first is `boot`.
local last_seen, drained, quarantined, joined_leases, lease_prefix = KEYS[8], KEYS[9], KEYS[10], KEYS[11], KEYS[12]
local names = { unpack(ARGV, 3) }

local found = { redis.call('SMEMBERS', drained), redis.call('ZRANGE', quarantined, 0, -1, 'WITHSCORES') }
for _, agent in ipairs(redis.call('HKEYS', last_seen)) do
  local values, lease = redis.pcall('HMGET', lease_prefix .. agent, unpack(names)), {}
  for i, name in ipairs(names) do
    lease[name] = values[i] or nil
  end
  if lease.boot then
    found[#found + 1] = { agent, cjson.encode(lease) }
  else
    local expected = redis.call('ZSCORE', joined_leases, agent) and '1' or ''
    found[#found + 1] = { agent, '', redis.call('HGET', last_seen, agent), expected }
  end
end
return found
