-- replay_dead_letter: sends a dead letter to its queue again, and deletes it.
-- Returns 1; 0 if the letter does not exist any more

local dead_letters, queue = KEYS[8], KEYS[9]
local stored_letter, message = ARGV[3], ARGV[4]

if redis.call('LREM', dead_letters, 1, stored_letter) == 0 then
  return 0
end
redis.call('LPUSH', queue, message)
return 1
