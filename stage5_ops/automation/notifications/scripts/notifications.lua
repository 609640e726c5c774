-- Notes about ends, and the notifications that follow from them.
local Clock = require 'lib.clock'
local Time = require 'lib.time'

local NOTES_KEPT = 100000

-- Leaves a note from which notifications may follow; who is notified, and of what, is decided later.
local function notable(note)
  note.at = Time.stamp
  redis.call('RPUSH', space .. 'notifications:ended', cjson.encode(note))
  -- In stages without task-managers that answer calls, nobody reads them.
  redis.call('LTRIM', space .. 'notifications:ended', -NOTES_KEPT, -1)
end

-- Stores a notification with these fields and values for `kept` ms, unless it exists. `due` and `all` are its indexes.
-- A project has its own indexes. A task-manager moves the notification from `due` to the queue of its receiver.
local function add_notification(prefix, due, all, kept, id, ...)
  if redis.call('EXISTS', prefix .. id) == 0 then
    redis.call('HSET', prefix .. id, 'id', id, 'state', 'waiting', 'tries', 0, 'createdAt', Time.stamp, ...)
    Clock.delete_after(prefix .. id, kept)
    local project = hmget(prefix .. id, 'project')
    local own = project and space .. 'notifications:of:' .. project or nil
    if project then
      due = space .. 'notifications:due:of:' .. project
      redis.call('SADD', space .. 'notifications:projects', project)
      Clock.delete_after(own, kept)
    end
    redis.call('ZADD', due, Time.now, id)
    for _, list in ipairs({ all, own }) do
      redis.call('ZADD', list, Time.now, id)
      redis.call('ZREMRANGEBYSCORE', list, '-inf', Clock.deletion_waits() and 0 or Time.now - kept)
    end
  end
end

return { notable = notable, add_notification = add_notification }
