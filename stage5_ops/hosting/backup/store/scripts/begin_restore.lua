-- begin_restore: puts a store on hold before the first key of a backup is written. Takes over an unfinished restore.
-- KEYS    8 restore:hold  9 leader:epoch
-- ARGV    3 the id of this restore  4 when the backup was made
-- Returns OK; CONFLICT: another restore has finished meanwhile
local Leader = require 'lib.leader'
local Time = require 'lib.time'

if redis.call('EXISTS', KEYS[8]) == 1 and redis.call('HEXISTS', KEYS[8], 'restoring') == 0 then
  return 'CONFLICT'
end
redis.call('HSET', KEYS[8], 'restoring', ARGV[3], 'since', Time.stamp, 'backupAt', ARGV[4])
-- Schedulers of 0.2.0 don't know the hold, but step down when they see this epoch.
redis.call('SET', KEYS[9], Leader.LAST_EPOCH)
return 'OK'
