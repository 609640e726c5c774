-- counts: changes archive:counts together with the database, which no transaction can do. The caller stores a token
-- first, and shows it afterwards. If it does not, or the token is gone, all is counted again.
-- Returns OK; STALE_STATE: the token is gone
local Shared = require 'shared'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local state, counts, projects = space .. 'archive:state', space .. 'archive:counts', space .. 'archive:projects'
-- With the action 'counting', the numbers replace the counts; with 'deleting', they are subtracted.
-- `phase` is 'begin', or 'end', which has the numbers.
local archive_id, action, token, phase = unpack(ARGV, 3, 6)
local count = (#ARGV - 6) / 2
local function request(n)
  -- A status or <project>:<status>, and its number.
  return ARGV[5 + 2 * n], ARGV[6 + 2 * n]
end

if not Shared.bound(archive_id) then
  return
end
Tools.allow_when_full()
local counting = action == 'counting'
if phase == 'begin' then
  if counting or redis.call('HEXISTS', state, 'deleting') == 1 then
    redis.call('HDEL', state, 'counted', 'deleting')
  end
  if not counting then
    redis.call('HDEL', state, 'counting')
  end
  redis.call('HSET', state, action, token)
  return 'OK'
elseif redis.call('HGET', state, action) ~= token then
  redis.call('HDEL', state, 'counted', 'counting')
  return 'STALE_STATE'
end
redis.call('HDEL', state, action)
if counting then
  redis.call('DEL', counts, projects)
  redis.call('HSET', state, 'counted', 1, 'leftUntil', count > 0 and Time.now_text or '0')
end
for n = 1, count do
  local name, number = request(n)
  redis.call('HINCRBY', string.find(name, ':') and projects or counts, name, (counting and '' or '-') .. number)
end
return 'OK'
