-- shorten_summary: takes the notifications that don't fit out of a summary. They go into the next one.
-- Returns OK
local Shared = require 'shared'
local Time = require 'lib.time'

-- Both lists have blanks between their ids.
local id, kept, left_out = unpack(ARGV, 3, 5)

if hmget(Shared.prefix .. id, 'state') == 'waiting' then
  redis.call('HSET', Shared.prefix .. id, 'combined', ' ' .. kept)
end
for other in string.gmatch(left_out, '%S+') do
  local queue, project, not_before = hmget(Shared.prefix .. other, 'queue', 'project', 'notBefore')
  -- Only the first of a queue has `notBefore`, and only while no sender has it.
  if not_before then
    redis.call('ZADD', Shared.timers_key(project or 'default'), 'LT', Time.now_text, queue)
  end
end
return 'OK'
