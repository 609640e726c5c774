-- audit_archived: notes up to which entry the audit log is archived, and trims it up to there by time and size.
-- Returns how many entries were deleted
local Agents = require 'lib.agents'
local Shared = require 'shared'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local state, audit = space .. 'archive:state', space .. 'audit'
-- `last_entry` is the id of that entry, or '' to only trim.
local archive_id, last_entry, keep_ms, keep_entries = unpack(ARGV, 3, 6)

if not Shared.bound(archive_id) then
  return
end
Tools.allow_when_full()
local BATCH = 1000
if last_entry ~= '' then
  redis.call('HSET', state, 'audit', last_entry)
end
local archived = redis.call('HGET', state, 'audit')
if not archived or Agents.on_hold() then
  return 0
end
local too_many, gone = redis.call('XLEN', audit) - keep_entries, 0
local function expired(record)
  return gone < too_many or tonumber(string.match(record[1], '^%d+')) < Time.now - keep_ms
end
local oldest = redis.call('XRANGE', audit, '-', archived, 'COUNT', 1)[1]
for _, record in ipairs(oldest and expired(oldest) and redis.call('XRANGE', audit, '-', archived, 'COUNT', BATCH) or {}) do
  if not expired(record) then
    break
  end
  gone = gone + 1
end
return gone > 0 and redis.call('XTRIM', audit, 'MAXLEN', redis.call('XLEN', audit) - gone) or 0
