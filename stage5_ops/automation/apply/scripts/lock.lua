-- lock: takes, renews or releases the lock that lets only one apply change anything at a time.
-- KEYS    8 apply:lock
-- ARGV    3 take, renew or release  4 the id of the apply  5 how long the lock lasts, in ms  6... fields and values
-- Returns 1; 0 if another apply has the lock, or if it had expired before `renew`
local Tools = require 'lib.tools'

if ARGV[3] ~= 'take' and redis.call('EXISTS', KEYS[8]) == 0 then
  return 0
end
return Tools.set_lock(KEYS[8], ARGV[4], ARGV[3] == 'release' and 0 or ARGV[5], { unpack(ARGV, 6) }) and 1 or 0
