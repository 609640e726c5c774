-- request_reminders: leaves the note from which a project's reminders follow, if any are due. It may be repeated.
-- Returns OK
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'

local reminded = KEYS[8]
local project = ARGV[3]

-- create_notifications writes only into hashes that exist.
redis.call('HSETNX', reminded, project, '{}')
-- Two task-managers could each decide on one of two equal notes, so the note has the name of its writer.
Notifications.notable({ remind = by, project = project })
return 'OK'
