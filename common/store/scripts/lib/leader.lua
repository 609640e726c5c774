-- The epochs of leaders, which keep a replaced one from changing anything.

-- Returns whether a leader's epoch is older than the newest one, which is stored in `key`. Stores a newer epoch there.
local function reject_if_stale(key, epoch)
  local newest = tonumber(redis.call('GET', key) or 0)
  local callers_epoch = tonumber(epoch) or 0
  if callers_epoch < newest then
    return true
  end
  if callers_epoch > newest then
    redis.call('SET', key, epoch)
  end
  return false
end

return { reject_if_stale = reject_if_stale }
