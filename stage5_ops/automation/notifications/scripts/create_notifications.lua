-- create_notifications: decides on the oldest note in notifications:ended. Removes it, and stores the
-- notifications that follow from it. Repeating it changes nothing.
-- KEYS  8 notifications:ended  9 notifications:due  10 notifications:all  11 the prefix of notifications
--       12 notifications:due:0.3  13 notifications:due:0.6, by the field `needs`: older task-managers would send them wrongly
-- ARGV  3 the note as the caller read it; '' for a notification that needs none
--       4 for how many ms notifications are kept
--       5 how many counts of failures in a row change, then per count: the hash that has it, field, value ('' for none)
--       then per notification: id, count of fields, field, value, ...
-- Returns OK; SAME: somebody else has decided on this note.
local Archive = require 'stage5.archive'
local Notifications = require 'stage5.notifications'
local Status = require 'lib.status'

local oldest = redis.call('LINDEX', KEYS[8], 0)
if oldest == ARGV[3] then
  redis.call('LPOP', KEYS[8])
elseif ARGV[3] ~= '' then
  return 'SAME'
end
local at = 6
for _ = 1, tonumber(ARGV[5]) do
  local owner, field, value = unpack(ARGV, at, at + 2)
  if value == '' then
    redis.call('HDEL', owner, field)
  elseif redis.call('EXISTS', owner) == 1 then
    redis.call('HSET', owner, field, value)
  end
  local task_id, status = fields(owner, 'taskId', 'status')
  if task_id and Status.final[status] then
    Archive.queue_for_archive(task_id, owner)
  end
  at = at + 3
end
while at <= #ARGV do
  local id, count = ARGV[at], tonumber(ARGV[at + 1])
  local due = KEYS[9]
  for i = at + 2, at + count, 2 do
    if ARGV[i] == 'needs' then
      due = ARGV[i + 1] == '0.6' and KEYS[13] or KEYS[12]
    end
  end
  Notifications.add_notification(KEYS[11], due, KEYS[10], ARGV[4], id, unpack(ARGV, at + 2, at + 1 + count))
  at = at + 2 + count
end
return 'OK'
