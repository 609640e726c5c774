-- desired_state: reads what a joined agent's boot should do. Writes nothing.
-- Returns {OK, assigned, cancel, 1 if it is drained or 0, the lease's field `strays` or '', 1 if it is watched or 0},
--         with {id, attempt} in the lists; {FENCED}: this boot does not have the lease
local Status = require 'lib.status'
local Time = require 'lib.time'

local lease, in_flight, drained, task_prefix = unpack(KEYS, 8, 11)
local boot = ARGV[3]

local holder, strays, watched_until = unpack(redis.call('HMGET', lease, 'boot', 'strays', 'watchedUntil'))
if holder ~= boot then
  return { 'FENCED' }
end
local assigned, cancel = {}, {}
for _, id in ipairs(redis.call('ZRANGE', in_flight, 0, -1)) do
  local status, its_attempt, agent, its_boot, cancel_requested =
    hmget(task_prefix .. id, 'status', 'attempt', 'agent', 'boot', 'cancelRequested')
  local attempt = agent == by and its_boot == boot and tonumber(its_attempt)
  if attempt and Status.startable[status] then
    assigned[#assigned + 1] = { id, attempt }
  elseif attempt and status == 'RUNNING' and cancel_requested == '1' then
    cancel[#cancel + 1] = { id, attempt }
  end
end
-- note_reader.lua sets it.
local watched = watched_until and (tonumber(watched_until) or 0) > Time.now
return { 'OK', assigned, cancel, redis.call('SISMEMBER', drained, by), strays or '', watched and 1 or 0 }
