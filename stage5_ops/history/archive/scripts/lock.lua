-- lock: makes the caller the task-manager that archives, for a time. Two at once would be safe, but do all work twice.
-- Returns {'OK', 1 if archive:counts can be trusted, 1 if the system is on hold, 1 if a large run is being cancelled};
--         {'CONFLICT'}: another one has it
local Agents = require 'lib.agents'
local Shared = require 'shared'
local Tools = require 'lib.tools'
local Turns = require 'stage5_ops.base.store.scripts.turns'

local lock, state = space .. 'archive:lock', space .. 'archive:state'
-- A time of 0 releases the lock.
local archive_id, lock_ms = unpack(ARGV, 3, 4)

if not Shared.bound(archive_id) then
  return
end
Tools.allow_when_full()
if not Tools.set_lock(lock, by, lock_ms) then
  return { 'CONFLICT' }
end
local counted, deleting = hmget(state, 'counted', 'deleting')
return { 'OK', counted and not deleting and 1 or 0, Agents.on_hold() and 1 or 0, Turns.large_cancel_goes_on() and 1 or 0 }
