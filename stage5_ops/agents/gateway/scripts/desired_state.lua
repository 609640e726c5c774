-- desired_state: reads what a joined agent's boot should do. Writes nothing.
-- KEYS    8 the agent's lease  9 the agent's list of tasks  10 agents:drained  11 the prefix of tasks
-- ARGV    3 boot
-- Returns {OK, assigned, cancel, 1 if it is drained or 0, the lease's field `strays` or ''}, with {id, attempt} in the
--         lists; {FENCED}: this boot does not have the lease
local Status = require 'lib.status'

local boot = ARGV[3]
local lease = redis.call('HMGET', KEYS[8], 'boot', 'strays')
if lease[1] ~= boot then
  return { 'FENCED' }
end
local assigned, cancel = {}, {}
for _, id in ipairs(redis.call('ZRANGE', KEYS[9], 0, -1)) do
  local found = { fields(KEYS[11] .. id, 'status', 'attempt', 'agent', 'boot', 'cancelRequested') }
  local attempt = found[3] == by and found[4] == boot and tonumber(found[2])
  if attempt and Status.begin[found[1]] then
    assigned[#assigned + 1] = { id, attempt }
  elseif attempt and found[1] == 'RUNNING' and found[5] == '1' then
    cancel[#cancel + 1] = { id, attempt }
  end
end
return { 'OK', assigned, cancel, redis.call('SISMEMBER', KEYS[10], by), lease[2] or '' }
