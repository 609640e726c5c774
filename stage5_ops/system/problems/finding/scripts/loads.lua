-- loads: reads how full agents are, and when they last started a task. It writes nothing.
-- KEYS    per agent, from 8 on: its lease, its list of tasks
-- Returns per agent {the number of its tasks; its slots; the time of its last start (ms), or 0}
local found = {}
for k = 8, #KEYS, 2 do
  local lease, held = { fields(KEYS[k], 'slots', 'lastStart') }, redis.call('ZCARD', KEYS[k + 1])
  -- A lease that was taken again has no `lastStart` yet, and task-managers before 0.9.0 don't write it.
  local started = tonumber(lease[2]) or tonumber(redis.call('ZRANGE', KEYS[k + 1], -1, -1, 'WITHSCORES')[2])
  found[#found + 1] = { held, tonumber(lease[1]) or 1, started or 0 }
end
return found
