-- add_token: stores the hash of an attempt's token. An agent that repeats its request at the start gate gets another
-- token, and may use any of the answers. So the newest hashes stay valid too.
-- Returns OK; STALE_ATTEMPT: that attempt does not run

-- `entry` goes into the field `tokens`, before `kept_characters` of the earlier entries.
local task = KEYS[8]
local wanted_attempt, entry, kept_characters = unpack(ARGV, 3, 5)

local status, attempt, tokens = hmget(task, 'status', 'attempt', 'tokens')
if status ~= 'RUNNING' or attempt ~= wanted_attempt then
  return 'STALE_ATTEMPT'
end
redis.call('HSET', task, 'tokens', entry .. ' ' .. string.sub(tokens or '', 1, tonumber(kept_characters)))
return 'OK'
