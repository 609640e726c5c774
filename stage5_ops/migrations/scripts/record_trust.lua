-- record_trust: stores for jobs whether they are trusted.
-- Returns OK
local Tools = require 'lib.tools'

-- A request is the hash of a job, and its digest if it is trusted, else ''.
local count = #KEYS - 7
local function request(n)
  return KEYS[7 + n], ARGV[2 + n]
end

Tools.allow_when_full()
for n = 1, count do
  local job, trusted = request(n)
  redis.call('HSETNX', job, 'trusted', trusted)
end
return 'OK'
