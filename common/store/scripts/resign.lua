-- resign: ends the caller's term as the leader.
-- Returns OK; FENCED: another candidate leads
local Tools = require 'lib.tools'

-- `token` is the one with which the caller won the election.
local election, token = KEYS[8], ARGV[3]

if redis.call('HGET', election, 'token') ~= token then
  return 'FENCED'
end
Tools.allow_when_full()
redis.call('HSET', election, 'until', 0)
return 'OK'
