-- record_problems: stores a scan, together with the notifications that follow from it. Repeating it changes nothing.
-- It leaves no notes in notifications:ended, because a task-manager of 0.5.0 would drop them.
-- KEYS  8 problems  9 notifications:due:0.6  10 notifications:all  11 the prefix of notifications
-- ARGV  3 the version that the caller read before its scan  4 the scan  5 for how many ms notifications are kept
--       6 JSON: per notification a list of id, field, value, ...  7... the fields of silences that are over
-- Returns OK; STALE_STATE: another scan or a silence was stored meanwhile
local Notifications = require 'stage5.notifications'

if (redis.call('HGET', KEYS[8], 'version') or '0') ~= ARGV[3] then
  return 'STALE_STATE'
end
redis.call('HSET', KEYS[8], 'version', string.format('%d', ARGV[3] + 1), 'scan', ARGV[4])
for _, message in ipairs(cjson.decode(ARGV[6])) do
  Notifications.add_notification(KEYS[11], KEYS[9], KEYS[10], ARGV[5], unpack(message))
end
for at = 7, #ARGV do
  redis.call('HDEL', KEYS[8], ARGV[at])
end
return 'OK'
