-- resume: ends the hold of a restored system.
-- KEYS    8 restore:hold  9 restore:holds  10 leader:epoch  11 leader:epoch:current  12 features:used
-- Returns OK; SAME: there is no hold; STALE_STATE: the restore has not finished
local Agents = require 'lib.agents'
local Leader = require 'lib.leader'
local Queue = require 'lib.queue'
local Time = require 'lib.time'

if not Agents.on_hold() then
  return 'SAME'
elseif redis.call('HEXISTS', KEYS[8], 'restoring') == 1 then
  return 'STALE_STATE'
end
local hold = { fields(KEYS[8], 'backupAt', 'since') }
redis.call('RPUSH', KEYS[9], cjson.encode({ backupAt = hold[1] or Time.stamp, since = hold[2] or Time.stamp, resumedAt = Time.stamp }))
redis.call('DEL', KEYS[8])
-- Schedulers of 0.2.0 may lead again, unless a feature keeps them out.
if redis.call('EXISTS', KEYS[12]) == 0 and redis.call('GET', KEYS[10]) == Leader.LAST_EPOCH then
  if redis.call('EXISTS', KEYS[11]) == 1 then
    redis.call('RENAME', KEYS[11], KEYS[10])
  else
    redis.call('DEL', KEYS[10])
  end
end
Queue.ring('bell:pending')
Queue.ring('bell:schedules')
return 'OK'
