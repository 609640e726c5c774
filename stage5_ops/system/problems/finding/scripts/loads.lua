-- loads: reads how full agents are, and when they last started a task. It writes nothing.
-- Returns per agent {the number of its tasks; its slots; the time of its last start (ms), or 0}

local count = (#KEYS - 7) / 2
local function request(n)
  local lease, in_flight = KEYS[6 + 2 * n], KEYS[7 + 2 * n]
  return lease, in_flight
end

local found = {}
for n = 1, count do
  local lease, in_flight = request(n)
  local slots, last_start = hmget(lease, 'slots', 'lastStart')
  -- A lease that was taken again has no `lastStart` yet.
  if not tonumber(last_start) then
    local _, last_assigned = unpack(redis.call('ZRANGE', in_flight, -1, -1, 'WITHSCORES'))
    last_start = last_assigned
  end
  found[n] = { redis.call('ZCARD', in_flight), tonumber(slots) or 1, tonumber(last_start) or 0 }
end
return found
