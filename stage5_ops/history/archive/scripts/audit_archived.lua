-- audit_archived: notes up to which entry the audit log is archived, and trims it up to there by time and size.
-- ARGV    4 the id of that entry, or '' to only trim  5 for how many ms entries stay in Redis  6 how many stay
-- Returns how many entries were deleted
local Agents = require 'lib.agents'
local Shared = require 'shared'
local Time = require 'lib.time'

if not Shared.bound() then
  return
end
local BATCH = 1000
if ARGV[4] ~= '' then
  redis.call('HSET', Shared.archive .. 'state', 'audit', ARGV[4])
end
local archived, audit = redis.call('HGET', Shared.archive .. 'state', 'audit'), space .. 'audit'
if not archived or Agents.on_hold() then
  return 0
end
local too_many, gone = redis.call('XLEN', audit) - ARGV[6], 0
local function expired(record)
  return gone < too_many or tonumber(string.match(record[1], '^%d+')) < Time.now - ARGV[5]
end
local oldest = redis.call('XRANGE', audit, '-', archived, 'COUNT', 1)[1]
for _, one in ipairs(oldest and expired(oldest) and redis.call('XRANGE', audit, '-', archived, 'COUNT', BATCH) or {}) do
  if not expired(one) then
    break
  end
  gone = gone + 1
end
return gone > 0 and redis.call('XTRIM', audit, 'MAXLEN', redis.call('XLEN', audit) - gone) or 0
