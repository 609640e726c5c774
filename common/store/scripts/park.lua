-- park: moves ready tasks that no agent can take from the queue to their lines (lib/parking.lua). They stay PENDING.
-- Returns {'OK', the lines that got tasks}; {'FENCED'}: the epoch is old
local Hooks = require 'hooks'
local Leader = require 'lib.leader'
local Parking = require 'lib.parking'

-- The tasks have the same requirements, of which `digest` is made. `reason` is '' if they only wait for a slot.
local newest_epoch, pending, tasks = KEYS[8], KEYS[9], { unpack(KEYS, 10) }
local epoch, digest, reason, ids = ARGV[3], ARGV[4], ARGV[5], { unpack(ARGV, 6) }

if Leader.fenced(newest_epoch, epoch) then
  return { 'FENCED' }
end
local answer, has_reason = { 'OK' }, {}
for n, id in ipairs(ids) do
  local turn = redis.call('ZSCORE', pending, id)
  redis.call('ZREM', pending, id)
  if turn and hmget(tasks[n], 'status') == 'PENDING' then
    local line = 'agents:' .. digest .. ':' .. Hooks.turn.lane(turn)
    redis.call('HDEL', tasks[n], 'waiting', 'waitingIds')
    redis.call('ZREM', space .. 'tasks:unplaceable', id)
    Parking.park(tasks[n], id, line, turn, 0)
    if not has_reason[line] then
      has_reason[line] = redis.call('HSET', Parking.reasons, line, reason)
      answer[#answer + 1] = line
    end
  end
end
return answer
