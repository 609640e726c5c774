-- create_notifications: decides on notes in notifications:ended, in order. Removes each, and stores the
-- notifications that follow from it. Repeating it changes nothing.
-- Returns OK; SAME: somebody else has decided on one of them, so the later ones were left alone.
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local Shared = require 'shared'
local Status = require 'lib.status'

local notes, due, all = unpack(KEYS, 8, 10)
local kept_ms = ARGV[3]

local next_argument = 4

local function parse_next(count)
  next_argument = next_argument + count
  return unpack(ARGV, next_argument - count, next_argument - 1)
end

-- Changes a field of the hash `owner`, like a record of failures. '' deletes it.
local function write_field(owner, field, value)
  if value == '' then
    redis.call('HDEL', owner, field)
  elseif redis.call('EXISTS', owner) == 1 then
    redis.call('HSET', owner, field, value)
  end
  local task_id, status = hmget(owner, 'taskId', 'status')
  if task_id and Status.final[status] then
    Archive.queue_for_archive(task_id, owner)
  end
end

while next_argument <= #ARGV do
  -- `note` is as the caller read it; '' for a notification that needs none.
  local note, field_count, notification_count = parse_next(3)
  local is_listed = note ~= '' or redis.call('LINDEX', notes, 0) == ''
  if is_listed and redis.call('LREM', notes, 1, note) == 0 then
    return 'SAME'
  end
  for _ = 1, tonumber(field_count) do
    write_field(parse_next(3))
  end
  for _ = 1, tonumber(notification_count) do
    -- `length` arguments follow: field, value, ...
    local id, length = parse_next(2)
    Notifications.add_notification(Shared.prefix, due, all, kept_ms, id, parse_next(tonumber(length)))
    Shared.enqueue_new(hmget(Shared.prefix .. id, 'project') or 'default')
  end
end
return 'OK'
