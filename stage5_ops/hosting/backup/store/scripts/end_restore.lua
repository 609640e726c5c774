-- end_restore: marks a restore as complete. The hold stays.
-- Returns OK; CONFLICT: another restore has taken over

-- `had_leader` is true if a scheduler ever led in the system of the backup.
local hold, current_epoch = KEYS[8], KEYS[9]
local restore_id, had_leader = ARGV[3], ARGV[4] == '1'

if redis.call('HGET', hold, 'restoring') ~= restore_id then
  return 'CONFLICT'
end
if had_leader then
  -- A new ZooKeeper counts its epochs from the start.
  redis.call('SET', current_epoch, '0', 'NX')
end
redis.call('HDEL', hold, 'restoring')
return 'OK'
