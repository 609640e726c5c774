-- begin_restore: puts a store on hold before the first key of a backup is written. Takes over an unfinished restore.
-- Returns OK; CONFLICT: another restore has finished meanwhile
local Leader = require 'lib.leader'
local Time = require 'lib.time'

local hold, newest_epoch = KEYS[8], KEYS[9]
local restore_id, backup_at = ARGV[3], ARGV[4]

if redis.call('EXISTS', hold) == 1 and redis.call('HEXISTS', hold, 'restoring') == 0 then
  return 'CONFLICT'
end
redis.call('HSET', hold, 'restoring', restore_id, 'since', Time.stamp, 'backupAt', backup_at)
-- Schedulers of 0.2.0 don't know the hold, but step down when they see this epoch.
redis.call('SET', newest_epoch, Leader.LAST_EPOCH)
return 'OK'
