-- lease: an agent's boot takes or renews the right to run tasks, for a limited time.
-- KEYS    8 the agent's lease  9 agents:known  10 agents:evicted  11 agents:seen  12 for stage 5 (optional)
-- ARGV    3 boot  4 for how many ms  5 'new': only if nobody has it, or 'renew': only if this boot has it
--         then with 'new': field, value, ...
-- Returns OK; SAME: 'new', but this boot has it already; FENCED: another boot has it, it has expired, or this boot was
--         evicted; CONFLICT: stage 5 has given the name to another agent
local boot, ttl = ARGV[3], tonumber(ARGV[4])
local holder = redis.call('HGET', KEYS[8], 'boot')
if redis.call('ZSCORE', KEYS[10], boot) then
  return 'FENCED'
end
if holder and holder ~= boot or not holder and ARGV[5] == 'renew' then
  return 'FENCED'
end
if not holder and stage5.name_is_reserved(KEYS[12], 6) then
  return 'CONFLICT'
end
-- Renewing must work while Redis is full, so it adds nothing that is there already.
if redis.call('SISMEMBER', KEYS[9], by) == 0 then
  redis.pcall('SADD', KEYS[9], by)
end
if not holder then
  redis.call('HSET', KEYS[8], 'boot', boot, 'startedAt', stamp, unpack(ARGV, 6))
end
redis.call('PEXPIRE', KEYS[8], ttl)
redis.pcall('HSET', KEYS[11], by, seen_entry(KEYS[8]))
return (holder and ARGV[5] == 'new') and 'SAME' or 'OK'
