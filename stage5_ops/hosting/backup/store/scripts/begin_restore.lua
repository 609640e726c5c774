-- begin_restore: puts a store on hold before the first key of a backup is written. Takes over an unfinished restore.
-- Returns OK; CONFLICT: another restore has finished meanwhile
local Time = require 'lib.time'

local hold = KEYS[8]
local restore_id, backup_at = ARGV[3], ARGV[4]

if redis.call('EXISTS', hold) == 1 and redis.call('HEXISTS', hold, 'restoring') == 0 then
  return 'CONFLICT'
end
redis.call('HSET', hold, 'restoring', restore_id, 'since', Time.stamp, 'backupAt', backup_at)
return 'OK'
