-- mark_late: marks a task or workflow as late, and leaves the note for its notification. Repeating it changes nothing.
-- Returns OK; SAME: it is marked already, or was deleted; SHUT: the system is on hold
local Agents = require 'lib.agents'
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local History = require 'lib.history'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local Shared = require 'shared'
local Status = require 'lib.status'

-- `name` is task:<id> or workflow:<id>, and `seen` the time of its check as the caller read it (ms).
-- Its `entry` in the list and the `note` are JSON.
local late, run = Shared.parse_keys(), KEYS[13]
local name, seen, entry, note = unpack(ARGV, 3, 6)

local late_at, marked, created, id, workflow, status, attempt =
  hmget(run, 'lateAt', 'late', 'createdAt', 'taskId', 'workflow', 'status', 'attempt')
if Agents.on_hold() then
  return 'SHUT'
elseif marked or not late_at or not Shared.unchanged(late, name, seen) then
  return 'SAME'
end
redis.call('HSET', run, 'late', 1)
if id then
  redis.call('RPUSH', run .. ':history',
    History.entry('late', status, status, attempt, ',"lateAt":' .. cjson.encode(late_at)))
  if Status.final[status] then
    Archive.queue_for_archive(id, run)
  end
end
Shared.list_run(late, name, entry)
-- A run that a schedule creates after this time may have been reported by mark_missing.
if created < late_at or not redis.call('ZSCORE', late.reported, workflow or string.match(name, ':(.*)')) then
  Notifications.notable(cjson.decode(note))
end
return 'OK'
