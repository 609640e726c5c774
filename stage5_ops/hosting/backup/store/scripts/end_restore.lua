-- end_restore: marks a restore as complete, and gives each unfinished rollout a warning. The hold stays.
-- Returns OK; CONFLICT: another restore has taken over
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local Status = require 'lib.status'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

-- `had_leader` is true if a scheduler ever led in the system of the backup.
local hold, newest_epoch = KEYS[8], KEYS[9]
local restore_id, had_leader = ARGV[3], ARGV[4] == '1'

local seen = {}
local function warn_if_rollout(id)
  local workflow = string.find(id, '.', 1, true) and hmget(space .. 'task:' .. id, 'workflow')
  if workflow and not seen[workflow] then
    seen[workflow] = true
    local each, in_child_runs = hmget(space .. 'workflow:' .. workflow, 'each', 'onMachinesSince')
    if in_child_runs or next(decoded(each)) then
      Warnings.add_warnings(Nesting.nesting_of(id).key, '{"kind":"restored","message":"it was restored from a backup"}\n')
    end
  end
end

if redis.call('HGET', hold, 'restoring') ~= restore_id then
  return 'CONFLICT'
end
for status, index in pairs(Status.index) do
  for _, id in ipairs(Status.final[status] and {} or redis.call('ZRANGE', index, 0, -1)) do
    warn_if_rollout(id)
  end
end
if had_leader then
  -- A new ZooKeeper counts its epochs from the start.
  redis.call('SET', newest_epoch, '0', 'NX')
end
redis.call('HDEL', hold, 'restoring')
return 'OK'
