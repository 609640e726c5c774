-- The epochs of leaders, which keep a replaced one from changing anything.

-- Larger than any epoch.
local LAST_EPOCH = '9999999999999999999'

-- Keeps schedulers of 0.2.0 from leading. They don't check which features are in use, but they step down if `key` has a
-- larger epoch than theirs. So `key` gets the largest possible epoch, and the real epoch moves to another key.
local function fence_silent_leaders(key)
  local newest = redis.call('GET', key)
  if newest ~= LAST_EPOCH then
    redis.call('SET', key .. ':current', newest or '0')
    redis.call('SET', key, LAST_EPOCH)
  end
end

-- Returns whether a leader's epoch is older than the newest one, which is stored in `key`. Stores a newer epoch there.
local function reject_if_stale(key, epoch)
  local stored = redis.call('GET', key)
  if stored == LAST_EPOCH then -- only for upgrades from 0.2.0: the epoch has moved to another key
    key = key .. ':current'
    stored = redis.call('GET', key)
  end
  local newest = tonumber(stored or 0)
  local callers_epoch = tonumber(epoch) or 0
  if callers_epoch < newest then
    return true
  end
  if callers_epoch > newest then
    redis.call('SET', key, epoch)
  end
  return false
end

return { LAST_EPOCH = LAST_EPOCH, fence_silent_leaders = fence_silent_leaders, reject_if_stale = reject_if_stale }
