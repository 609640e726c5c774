-- skip_follower: drops a start whose value comes from a skipped step, and notes that in the follower's hash.
-- KEYS    8 after:due  9 job:<id>
-- ARGV    3 the member of after:due  4 the note, as JSON
-- Returns OK
if redis.call('ZSCORE', KEYS[8], ARGV[3]) and redis.call('EXISTS', KEYS[9]) == 1 then
  redis.call('HSET', KEYS[9], 'lastSkip', ARGV[4])
end
drop_due_follower(ARGV[3])
return 'OK'
