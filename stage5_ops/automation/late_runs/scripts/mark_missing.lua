-- mark_missing: stores up to which time a schedule was checked. If times have no run, it lists them as late and leaves
-- the note for their notification. Repeating it changes nothing.
-- KEYS    8-12 as in shared.lua  13 the schedule's hash
-- ARGV    3 schedule:<id>  4 the time of this check as the caller read it, and 5 that of the next one (ms, '' for none)
--         6 the schedule's revision  7 the last time that was checked, and 8 the next one (s); '' for none
--         if runs are missing: 9 their name in the list  10 their entry there, as JSON
--         11 the note as JSON, or '' if they are added to an entry that was reported  from 12 on: the runs' ids
-- Returns OK; SAME: somebody else has checked or changed it; STALE_STATE: one of the runs exists by now;
--         SHUT: the system is on hold
local Agents = require 'lib.agents'
local Notifications = require 'stage5.notifications'
local Shared = require 'shared'
local Time = require 'lib.time'

local REPORTED_KEPT = 10000
local schedule = KEYS[13]
if Agents.on_hold() then
  return 'SHUT'
elseif not Shared.unchanged(ARGV[3], ARGV[4]) or fields(schedule, 'revision') ~= ARGV[6] then
  return 'SAME'
end
for at = 12, #ARGV do
  if redis.call('EXISTS', space .. 'task:' .. ARGV[at], space .. 'workflow:' .. ARGV[at]) > 0 then
    return 'STALE_STATE'
  end
end
Shared.check_at(ARGV[3], ARGV[5])
redis.call('HSET', schedule, 'lateChecked', ARGV[7], 'lateNext', ARGV[8])
if ARGV[9] then
  redis.call('HSET', schedule, 'lateEntry', ARGV[9])
  Shared.list_run(ARGV[9], ARGV[10])
  for at = 12, #ARGV do
    redis.call('ZADD', KEYS[12], Time.now_text, ARGV[at])
  end
  redis.call('ZREMRANGEBYRANK', KEYS[12], 0, -REPORTED_KEPT - 1)
  if ARGV[11] ~= '' then
    Notifications.notable(cjson.decode(ARGV[11]))
  end
end
return 'OK'
