-- lock: takes, renews or releases the lock that lets only one apply change anything at a time.
-- Returns 1; 0 if another apply has the lock, or if it had expired before `renew`
local Tools = require 'lib.tools'

-- `verb` is take, renew or release.
local lock = KEYS[8]
local verb, apply_id, lock_ms = unpack(ARGV, 3, 5)
local fields_and_values = { unpack(ARGV, 6) }

if verb ~= 'take' and redis.call('EXISTS', lock) == 0 then
  return 0
end
return Tools.set_lock(lock, apply_id, verb == 'release' and 0 or lock_ms, fields_and_values) and 1 or 0
