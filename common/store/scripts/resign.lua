-- resign: releases an office, if the caller holds it.
-- Returns OK; FENCED: somebody else holds it
local Tools = require 'lib.tools'

-- `token` is the one with which the office was taken.
local election, token = KEYS[8], ARGV[3]

if redis.call('HGET', election, 'token') ~= token then
  return 'FENCED'
end
Tools.allow_when_full()
redis.call('HSET', election, 'until', 0)
return 'OK'
