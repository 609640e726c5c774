-- delete_calendar: deletes a calendar that no schedule uses.
-- KEYS    8 calendar:<name>  9 calendar:<name>:schedules  10 calendars:all  11 schedules:next  12 the prefix of schedules
-- ARGV    3 name  4 the revision that the caller saw, or '' for any
-- Returns {answer, the ids of the schedules that use it}
--         OK; NOT_FOUND; CONFLICT: it has another revision; FENCED: schedules use it
local name, seen = ARGV[3], ARGV[4]
local revision = fields(KEYS[8], 'revision')
if not revision then
  return { 'NOT_FOUND', {} }
elseif seen ~= '' and seen ~= revision then
  return { 'CONFLICT', {} }
end
local users = {}
for _, id in ipairs(redis.call('SMEMBERS', KEYS[9])) do
  if fields(KEYS[12] .. id, 'calendar') == name then
    users[#users + 1] = id
  end
end
if users[1] then
  return { 'FENCED', users }
end
redis.call('UNLINK', KEYS[8], KEYS[9])
redis.call('ZREM', KEYS[10], name)
return { 'OK', {} }
