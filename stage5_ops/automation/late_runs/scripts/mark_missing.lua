-- mark_missing: stores up to which time a schedule was checked. If times have no run, it lists them as late and leaves
-- the note for their notification. Repeating it changes nothing.
-- Returns OK; SAME: somebody else has checked or changed it; STALE_STATE: one of the runs exists by now;
--         SHUT: the system is on hold
local Agents = require 'lib.agents'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local Shared = require 'shared'
local Time = require 'lib.time'

local late, schedule = Shared.parse_keys(), KEYS[13]
-- `name` is schedule:<id>. `seen` is the time of this check as the caller read it, and `following` that of the next (ms).
-- `last_time` is the schedule's last time that was checked, and `next_time` its next one (s). A time is '' for none.
local name, seen, following, revision, last_time, next_time = unpack(ARGV, 3, 8)
-- Only if runs are missing. `entry` and `note` are JSON; `note` is '' if they are added to an entry that was reported.
local entry_name, entry, note, run_ids = ARGV[9], ARGV[10], ARGV[11], {}
for at = 12, #ARGV do
  table.insert(run_ids, ARGV[at])
end

local REPORTED_KEPT = 10000
if Agents.on_hold() then
  return 'SHUT'
elseif not Shared.unchanged(late, name, seen) or hmget(schedule, 'revision') ~= revision then
  return 'SAME'
end
for _, id in ipairs(run_ids) do
  if redis.call('EXISTS', space .. 'task:' .. id, space .. 'workflow:' .. id) > 0 then
    return 'STALE_STATE'
  end
end
Shared.check_at(late, name, following)
redis.call('HSET', schedule, 'lateChecked', last_time, 'lateNext', next_time)
if entry_name then
  redis.call('HSET', schedule, 'lateEntry', entry_name)
  Shared.list_run(late, entry_name, entry)
  for _, id in ipairs(run_ids) do
    redis.call('ZADD', late.reported, Time.now_text, id)
  end
  redis.call('ZREMRANGEBYRANK', late.reported, 0, -REPORTED_KEPT - 1)
  if note ~= '' then
    Notifications.notable(cjson.decode(note))
  end
end
return 'OK'
