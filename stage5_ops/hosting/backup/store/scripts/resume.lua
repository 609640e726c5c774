-- resume: ends the hold of a restored system.
-- Returns OK; SAME: there is no hold; STALE_STATE: the restore has not finished
local Agents = require 'lib.agents'
local Leader = require 'lib.leader'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

local hold, past_holds, newest_epoch, current_epoch, used_features = KEYS[8], KEYS[9], KEYS[10], KEYS[11], KEYS[12]

if not Agents.on_hold() then
  return 'SAME'
elseif redis.call('HEXISTS', hold, 'restoring') == 1 then
  return 'STALE_STATE'
end
local backup_at, since = hmget(hold, 'backupAt', 'since')
redis.call('RPUSH', past_holds,
  cjson.encode({ backupAt = backup_at or Time.stamp, since = since or Time.stamp, resumedAt = Time.stamp }))
redis.call('DEL', hold)
-- Schedulers of 0.2.0 may lead again, unless a feature keeps them out.
if redis.call('EXISTS', used_features) == 0 and redis.call('GET', newest_epoch) == Leader.LAST_EPOCH then
  if redis.call('EXISTS', current_epoch) == 1 then
    redis.call('RENAME', current_epoch, newest_epoch)
  else
    redis.call('DEL', newest_epoch)
  end
end
Queue.send_wakeup('bell:pending')
Queue.send_wakeup('bell:schedules')
return 'OK'
