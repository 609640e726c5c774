-- take: moves messages from a queue to its consumer's taken messages, and gives each an id.
-- KEYS    8 the queue  9 the message that the consumer was moving  10 the consumer's taken messages
-- ARGV    from 3 on: as many ids as messages are wanted
-- Returns id, body, ... oldest first. A message that a blocking move left at KEYS[9] is the oldest.
local queue, moving, held = KEYS[8], KEYS[9], KEYS[10]
local taken = {}
for i = 3, #ARGV do
  local body = redis.call('RPOP', moving) or redis.call('RPOP', queue)
  if not body then
    break
  end
  redis.call('HSET', held, ARGV[i], body)
  taken[#taken + 1] = ARGV[i]
  taken[#taken + 1] = body
end
return taken
