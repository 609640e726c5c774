-- enable: marks a feature as used, if all schedulers and task-managers have it. From then on, processes
-- that lack it are kept out.
-- Returns {'OK'}; {'SAME'}: it is in use already; {'CONFLICT', name, ...}: these processes lack it;
--         {'NOT_FOUND'}: the feature needs stage 5, and no process is running
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- With `needs_stage5`, a process that has the feature must be running.
local processes, used_features = KEYS[8], KEYS[9]
local feature, needs_stage5, only_check = ARGV[3], ARGV[4] == '1', ARGV[5] == '0'

if redis.call('SISMEMBER', used_features, feature) == 1 then
  return { 'SAME' }
end
local lacking, any_runs = { 'CONFLICT' }, false
local announced = redis.call('HGETALL', processes)
for i = 1, #announced, 2 do
  local process = decoded(announced[i + 1])
  if (tonumber(process.expires) or 0) > Time.now then
    if not string.find(',' .. process.features .. ',', ',' .. feature .. ',', 1, true) then
      lacking[#lacking + 1] = announced[i]
    end
    any_runs = true
  end
end
if #lacking > 1 then
  return lacking
elseif needs_stage5 and not any_runs then
  return { 'NOT_FOUND' }
elseif only_check then
  return { 'OK' }
end
Tools.allow_when_full()
redis.call('SADD', used_features, feature)
return { 'OK' }
