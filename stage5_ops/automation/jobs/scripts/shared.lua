-- Called when the summary of a job changes. If it stops following a job, its starts that have failed are dropped.
local function index_follower(id, old_summary, new_summary)
  local old, new = (decoded(old_summary).after or {}).job, (decoded(new_summary).after or {}).job
  if old and old ~= new then
    redis.call('SREM', space .. 'job:' .. old .. ':followers', id)
    for _, member in ipairs(redis.call('HKEYS', space .. 'after:troubles')) do
      if string.match(member, '^%S+') == id then
        drop_due_follower(member)
      end
    end
  end
  if new then
    redis.call('SADD', space .. 'job:' .. new .. ':followers', id)
  end
end

-- Deletes a schedule if its job owns it. Its keys begin at KEYS[k], as in schedule.lua.
local function drop_own_schedule(k, id)
  local owned, calendar = unpack(fields(KEYS[k + 2], 'ownedByJob', 'calendar'), 1, 2)
  if owned then
    leave_calendar(calendar, id)
    redis.call('UNLINK', KEYS[k + 2], KEYS[k + 3])
    redis.call('ZREM', KEYS[k], id)
  end
end
