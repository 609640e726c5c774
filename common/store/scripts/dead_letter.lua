-- dead_letter: moves taken messages to the dead-letter list, with the reason. Repeating it changes nothing.
-- Returns how many were moved
local Time = require 'lib.time'

-- `taken` has the consumer's messages. `members` are the reason and body of one, as members of a JSON object.
local taken, dead_letters, most_kept = KEYS[8], KEYS[9], tonumber(ARGV[3])
local count = (#ARGV - 3) / 2
local function request(n)
  local id, members = ARGV[2 + 2 * n], ARGV[3 + 2 * n]
  return id, members
end

local buried = 0
for n = 1, count do
  local id, members = request(n)
  if redis.call('HEXISTS', taken, id) == 1 then
    -- Write the letter first: if that fails, the message is still there. Scripts have no rollback.
    redis.call('LPUSH', dead_letters, '{"id":"' .. id .. '","at":"' .. Time.stamp .. '",' .. members .. '}')
    redis.call('HDEL', taken, id)
    buried = buried + 1
  end
end
redis.call('LTRIM', dead_letters, 0, most_kept - 1)
return buried
