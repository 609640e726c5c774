-- After a restore, dts can't know what the old system has done since the backup.
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

-- Returns when the last restore began, as a timestamp; '' without one.
local function restored_at()
  return hmget(space .. 'restore:hold', 'since') or decoded(redis.call('LINDEX', space .. 'restore:holds', -1)).since or ''
end

-- Marks a record of open work that the old system may have done. With `once`, it then runs only if a person chooses it.
local function doubt(owner, record)
  record.doubtedAt = restored_at()
  if WorkRules.read(owner).once then
    record.reason = 'unknown'
    record.gap = nil
  end
end

return { restored_at = restored_at, doubt = doubt }
