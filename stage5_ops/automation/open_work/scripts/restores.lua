-- After a restore, dts can't know what the old system has done since the backup.

-- Returns when the last restore began, as a timestamp; '' without one.
local function restored_at()
  return hmget(space .. 'restore:hold', 'since') or decoded(redis.call('LINDEX', space .. 'restore:holds', -1)).since or ''
end

return { restored_at = restored_at }
