-- skip_follower: drops a start whose value comes from a skipped step, and notes that in the follower's hash.
-- KEYS    8 after:due  9 job:<id>  10 after:troubles
-- ARGV    3 the member of after:due  4 the note, as JSON
-- Returns OK; STALE_STATE: the start is kept, because people were told that it waits
local Followers = require 'stage5.followers'

if redis.call('HEXISTS', KEYS[10], ARGV[3]) == 1 then
  return 'STALE_STATE'
end
if redis.call('ZSCORE', KEYS[8], ARGV[3]) and redis.call('EXISTS', KEYS[9]) == 1 then
  redis.call('HSET', KEYS[9], 'lastSkip', ARGV[4])
end
Followers.drop_due_follower(ARGV[3])
return 'OK'
