-- enable: marks a feature as used, if all schedulers and task-managers have it. From then on, processes
-- that lack it are kept out.
-- KEYS    8 features:processes  9 features:used  10 leader:epoch
-- ARGV    3 the feature  4 '1' if only stage 5 has it: then a process that has it must be running  5 '0' to only check
-- Returns {'OK'}; {'SAME'}: it is in use already; {'CONFLICT', name, ...}: these processes lack it;
--         {'NOT_FOUND'}: no running process has reported which processes run, although schedulers have led here
--         or the feature needs stage 5
local Leader = require 'lib.leader'
local Time = require 'lib.time'

if redis.call('SISMEMBER', KEYS[9], ARGV[3]) == 1 then
  return { 'SAME' }
end
local lacking, witnessed = { 'CONFLICT' }, false
local announced = redis.call('HGETALL', KEYS[8])
for i = 1, #announced, 2 do
  local process = decoded(announced[i + 1])
  if (tonumber(process.expires) or 0) > Time.now then
    if not string.find(',' .. process.features .. ',', ',' .. ARGV[3] .. ',', 1, true) then
      lacking[#lacking + 1] = announced[i]
    end
    witnessed = witnessed or process.silent ~= nil
    for _, name in ipairs(process.silent or {}) do
      lacking[#lacking + 1] = name
    end
  end
end
local led = redis.call('EXISTS', KEYS[10]) == 1
if #lacking > 1 then
  return lacking
elseif (led or ARGV[4] == '1') and not witnessed then
  return { 'NOT_FOUND' }
elseif ARGV[5] == '0' then
  return { 'OK' }
end
redis.call('SADD', KEYS[9], ARGV[3])
if led then
  Leader.fence_silent_leaders(KEYS[10])
end
return { 'OK' }
