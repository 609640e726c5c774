-- counts: changes archive:counts together with the database, which no transaction can do. The caller stores a token
-- first, and shows it afterwards. If it does not, or the token is gone, all is counted again.
-- ARGV    4 'counting': the numbers replace the counts; 'deleting': they are subtracted  5 the token
--         6 'begin', or 'end' and then: status or <project>:<status>, number, ...
-- Returns OK; STALE_STATE: the token is gone
local Shared = require 'shared'
local Time = require 'lib.time'

if not Shared.bound() then
  return
end
local state, counting = Shared.archive .. 'state', ARGV[4] == 'counting'
if ARGV[6] == 'begin' then
  if counting or redis.call('HEXISTS', state, 'deleting') == 1 then
    redis.call('HDEL', state, 'counted', 'deleting')
  end
  if not counting then
    redis.call('HDEL', state, 'counting')
  end
  redis.call('HSET', state, ARGV[4], ARGV[5])
  return 'OK'
elseif redis.call('HGET', state, ARGV[4]) ~= ARGV[5] then
  redis.call('HDEL', state, 'counted', 'counting')
  return 'STALE_STATE'
end
redis.call('HDEL', state, ARGV[4])
if counting then
  redis.call('DEL', Shared.archive .. 'counts', Shared.archive .. 'projects')
  redis.call('HSET', state, 'counted', 1, 'leftUntil', #ARGV > 6 and Time.now_text or '0')
end
for at = 7, #ARGV, 2 do
  local key = Shared.archive .. (string.find(ARGV[at], ':') and 'projects' or 'counts')
  redis.call('HINCRBY', key, ARGV[at], (counting and '' or '-') .. ARGV[at + 1])
end
return 'OK'
