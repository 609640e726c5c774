-- lock: takes, renews or releases the lock that lets only one apply change anything at a time.
-- KEYS    8 apply:lock
-- ARGV    3 take, renew or release  4 the id of the apply  5 how long the lock lasts, in ms  6... fields and values
-- Returns 1; 0 if another apply has the lock, or if it had expired before `renew`
local holder = redis.call('HGET', KEYS[8], 'id')
if holder ~= ARGV[4] and (holder or ARGV[3] ~= 'take') then
  return 0
elseif ARGV[3] == 'release' then
  redis.call('DEL', KEYS[8])
  return 1
end
redis.call('HSET', KEYS[8], 'id', ARGV[4], unpack(ARGV, 6))
redis.call('PEXPIRE', KEYS[8], ARGV[5])
return 1
