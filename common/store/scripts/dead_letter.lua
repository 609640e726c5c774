-- dead_letter: moves taken messages to the dead-letter list, with the reason. Repeating it changes nothing.
-- KEYS    8 the consumer's taken messages  9 the dead-letter list
-- ARGV    3 how many dead letters to keep
--         then per message: id, and its reason and body as members of a JSON object
-- Returns how many were moved
local Time = require 'lib.time'

local buried = 0
for at = 4, #ARGV, 2 do
  if redis.call('HEXISTS', KEYS[8], ARGV[at]) == 1 then
    -- Write the letter first: if that fails, the message is still there. Scripts have no rollback.
    redis.call('LPUSH', KEYS[9], '{"id":"' .. ARGV[at] .. '","at":"' .. Time.stamp .. '",' .. ARGV[at + 1] .. '}')
    redis.call('HDEL', KEYS[8], ARGV[at])
    buried = buried + 1
  end
end
redis.call('LTRIM', KEYS[9], 0, tonumber(ARGV[3]) - 1)
return buried
