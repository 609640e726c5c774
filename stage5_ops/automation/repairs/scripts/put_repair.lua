-- put_repair: starts a repair whose items are stored, unless one with the same work is running.
-- Returns the id of the new repair, or of that one; '' if the items have expired
local Time = require 'lib.time'

local repair, running, all = unpack(KEYS, 8, 10)
-- `fields` is a JSON object of texts. `digest` identifies the work.
local id, digest, fields = unpack(ARGV, 3, 5)

local same = redis.call('HGET', running, digest)
if same and (same == id or not hmget(space .. 'repair:' .. same, 'stoppedBy')) then
  if same ~= id then
    redis.call('UNLINK', repair)
  end
  return same
elseif hmget(repair, 'digest') then
  return id
elseif redis.call('PERSIST', repair) == 0 then
  return ''
elseif same then
  digest = id
end
redis.call('HSET', running, digest, id)
for name, value in pairs(decoded(fields)) do
  redis.call('HSET', repair, name, value)
end
redis.call('HSET', repair, 'digest', digest, 'createdAt', Time.stamp, 'createdBy', by)
redis.call('ZADD', all, Time.now_text, id)
return id
