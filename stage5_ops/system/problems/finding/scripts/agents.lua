-- agents: reads the state of all agents at one moment. It writes nothing.
-- KEYS    8 agents:seen  9 agents:drained  10 agents:quarantined  11 joined:leases  12 the prefix of leases
-- ARGV    from 3 on: the fields to read of each lease; the first is `boot`
-- Returns {drained agents, {quarantined agent, until when (ms), ...}, then per agent {id, its lease as JSON}, or without
--         a lease {id, '', its entry in agents:seen, '1' if it is joined and the leader has not given it up}}
local found = { redis.call('SMEMBERS', KEYS[9]), redis.call('ZRANGE', KEYS[10], 0, -1, 'WITHSCORES') }
for _, agent in ipairs(redis.call('HKEYS', KEYS[8])) do
  local values = { fields(KEYS[12] .. agent, unpack(ARGV, 3)) }
  if values[1] then
    local lease = {}
    for i = 3, #ARGV do
      lease[ARGV[i]] = values[i - 2] or nil
    end
    found[#found + 1] = { agent, cjson.encode(lease) }
  else
    local expected = redis.call('ZSCORE', KEYS[11], agent) and '1' or ''
    found[#found + 1] = { agent, '', redis.call('HGET', KEYS[8], agent), expected }
  end
end
return found
