-- take: moves messages from a queue to its consumer's messages in flight, and gives each an id.
-- Returns id, body, ... oldest first. A message that a blocking move left in `staging_list` is the oldest.

local queue, staging_list, in_flight = KEYS[8], KEYS[9], KEYS[10]
local limit = #ARGV - 2
local function new_id(n) return ARGV[2 + n] end

local taken = {}
for n = 1, limit do
  local body = redis.call('RPOP', staging_list) or redis.call('RPOP', queue)
  if not body then
    break
  end
  local id = new_id(n)
  redis.call('HSET', in_flight, id, body)
  taken[#taken + 1] = id
  taken[#taken + 1] = body
end
return taken
