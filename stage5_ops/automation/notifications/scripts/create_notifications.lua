-- create_notifications: decides on a note in notifications:ended. Removes it, and stores the
-- notifications that follow from it. Repeating it changes nothing.
-- Returns OK; SAME: somebody else has decided on this note.
local Archive = require 'stage5.archive'
local Notifications = require 'stage5.notifications'
local Shared = require 'shared'
local Status = require 'lib.status'

local notes, due, all = unpack(KEYS, 8, 10)
-- `note` is as the caller read it; '' for a notification that needs none. A streak is a changed count of failures in a
-- row, in the hash `owner`; its value is '' for none. A notification's `content` is field, value, ...
local note, kept_ms, streak_count = unpack(ARGV, 3, 5)
local streaks, notifications, at = {}, {}, 6
for n = 1, tonumber(streak_count) do
  streaks[n], at = { owner = ARGV[at], field = ARGV[at + 1], value = ARGV[at + 2] }, at + 3
end
while at <= #ARGV do
  local id, length = ARGV[at], tonumber(ARGV[at + 1])
  table.insert(notifications, { id = id, content = { unpack(ARGV, at + 2, at + 1 + length) } })
  at = at + 2 + length
end

local is_listed = note ~= '' or redis.call('LINDEX', notes, 0) == ''
if is_listed and redis.call('LREM', notes, 1, note) == 0 then
  return 'SAME'
end
for _, streak in ipairs(streaks) do
  if streak.value == '' then
    redis.call('HDEL', streak.owner, streak.field)
  elseif redis.call('EXISTS', streak.owner) == 1 then
    redis.call('HSET', streak.owner, streak.field, streak.value)
  end
  local task_id, status = hmget(streak.owner, 'taskId', 'status')
  if task_id and Status.final[status] then
    Archive.queue_for_archive(task_id, streak.owner)
  end
end
for _, notification in ipairs(notifications) do
  Notifications.add_notification(Shared.prefix, due, all, kept_ms, notification.id, unpack(notification.content))
  Shared.enqueue_new(hmget(Shared.prefix .. notification.id, 'project') or 'default')
end
return 'OK'
