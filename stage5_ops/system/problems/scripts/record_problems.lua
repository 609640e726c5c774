-- record_problems: stores a scan, together with the notifications that follow from it. Repeating it changes nothing.
-- Returns OK; STALE_STATE: another scan or a silence was stored meanwhile
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local Tools = require 'lib.tools'

-- The caller has read `version` before its scan. `notifications` is JSON: for each a list of id, field, value, ...
-- The other arguments are the fields of the silences that are over.
local problems, due, all, notification_prefix = KEYS[8], KEYS[9], KEYS[10], KEYS[11]
local version, scan, kept_ms, notifications = ARGV[3], ARGV[4], ARGV[5], ARGV[6]
local count = #ARGV - 6
local function ended_silence(n) return ARGV[6 + n] end

if (redis.call('HGET', problems, 'version') or '0') ~= version then
  return 'STALE_STATE'
end
Tools.allow_when_full()
redis.call('HSET', problems, 'version', string.format('%d', version + 1), 'scan', scan)
for _, message in ipairs(cjson.decode(notifications)) do
  Notifications.add_notification(notification_prefix, due, all, kept_ms, unpack(message))
end
for n = 1, count do
  redis.call('HDEL', problems, ended_silence(n))
end
return 'OK'
