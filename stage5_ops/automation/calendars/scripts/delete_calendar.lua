-- delete_calendar: deletes a calendar that no schedule uses.
-- Returns {answer, the ids of the schedules that use it}
--         OK; NOT_FOUND; CONFLICT: it has another revision; FENCED: schedules use it

-- `seen` is the revision that the caller saw, or '' for any.
local calendar, used_by, calendars, _, schedule_prefix = unpack(KEYS, 8, 12)
local name, seen = ARGV[3], ARGV[4]

local revision = hmget(calendar, 'revision')
if not revision then
  return { 'NOT_FOUND', {} }
elseif seen ~= '' and seen ~= revision then
  return { 'CONFLICT', {} }
end
local users = {}
for _, id in ipairs(redis.call('SMEMBERS', used_by)) do
  if hmget(schedule_prefix .. id, 'calendar') == name then
    users[#users + 1] = id
  end
end
if users[1] then
  return { 'FENCED', users }
end
redis.call('UNLINK', calendar, used_by)
redis.call('ZREM', calendars, name)
return { 'OK', {} }
