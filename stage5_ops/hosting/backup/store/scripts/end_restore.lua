-- end_restore: marks a restore as complete. The hold stays.
-- KEYS    8 restore:hold  9 leader:epoch:current
-- ARGV    3 the id of this restore  4 '1' if a scheduler ever led in the system of the backup
-- Returns OK; CONFLICT: another restore has taken over
if redis.call('HGET', KEYS[8], 'restoring') ~= ARGV[3] then
  return 'CONFLICT'
end
if ARGV[4] == '1' then
  -- A new ZooKeeper counts its epochs from the start.
  redis.call('SET', KEYS[9], '0', 'NX')
end
redis.call('HDEL', KEYS[8], 'restoring')
return 'OK'
