-- add_token: stores the hash of an attempt's token. An agent that repeats its request at the start gate gets another
-- token, and may use any of the answers. So the newest hashes stay valid too.
-- KEYS    8 the task's hash
-- ARGV    3 attempt  4 the entry for the field `tokens`  5 how many characters of earlier entries to keep
-- Returns OK; STALE_ATTEMPT: that attempt does not run
local status, attempt, tokens = fields(KEYS[8], 'status', 'attempt', 'tokens')
if status ~= 'RUNNING' or attempt ~= ARGV[3] then
  return 'STALE_ATTEMPT'
end
redis.call('HSET', KEYS[8], 'tokens', ARGV[4] .. ' ' .. string.sub(tokens or '', 1, tonumber(ARGV[5])))
return 'OK'
