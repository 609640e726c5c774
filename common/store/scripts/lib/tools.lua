-- Helpers that know nothing about tasks.

-- Takes or renews a lock for `ms`, or releases it if that is 0. Returns false if another owner has it.
-- The key contains the owner. With `details`, a list of fields and values, it is a hash that has the owner in `id`.
local function set_lock(key, owner, ms, details)
  if (redis.call(unpack(details and { 'HGET', key, 'id' } or { 'GET', key })) or owner) ~= owner then
    return false
  elseif tonumber(ms) == 0 then
    redis.call('DEL', key)
  elseif details then
    redis.call('HSET', key, 'id', owner, unpack(details))
    redis.call('PEXPIRE', key, ms)
  else
    redis.call('SET', key, owner, 'PX', ms)
  end
  return true
end

-- Leaves the further writes of this script out of the append-only file, so that no client waits for their sync. Use it
-- only for hints, which a restart may lose. A server without `redis.set_repl` writes them as usual.
local function skip_disk()
  pcall(redis.set_repl, redis.REPL_REPLICA)
end

-- Lets this script write although Redis is at `maxmemory`: Redis checks only the first write, and never a deletion.
-- Use it only to make room, to keep the processes that do so running, or to report it. It must not admit new work.
local function allow_when_full()
  redis.call('DEL', space .. 'nothing')
end

-- Removes the last values of a list, and returns them in a new list at the positions `first` to `last`. The positions
-- before `first` are copied from the old list, because a list with a gap would have no length.
local function cut_tail(list, first, last)
  local part = { unpack(list, 1, first - 1) }
  for at = last, first, -1 do
    part[at] = table.remove(list)
  end
  return part
end

return { set_lock = set_lock, skip_disk = skip_disk, allow_when_full = allow_when_full, cut_tail = cut_tail }
