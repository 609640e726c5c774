-- resume: ends the hold of a restored system.
-- Returns OK; SAME: there is no hold; STALE_STATE: the restore has not finished
local Agents = require 'lib.agents'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

local hold, past_holds = KEYS[8], KEYS[9]

if not Agents.on_hold() then
  return 'SAME'
elseif redis.call('HEXISTS', hold, 'restoring') == 1 then
  return 'STALE_STATE'
end
local backup_at, since = hmget(hold, 'backupAt', 'since')
redis.call('RPUSH', past_holds,
  cjson.encode({ backupAt = backup_at or Time.stamp, since = since or Time.stamp, resumedAt = Time.stamp }))
redis.call('DEL', hold)
Queue.send_wakeup('bell:pending')
Queue.send_wakeup('bell:schedules')
return 'OK'
