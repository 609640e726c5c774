-- Deletes a schedule if its job owns it. Its keys begin at KEYS[k], as in schedule.lua.
local function drop_own_schedule(k, id)
  local owned, calendar = unpack(fields(KEYS[k + 2], 'ownedByJob', 'calendar'), 1, 2)
  if owned then
    leave_calendar(calendar, id)
    redis.call('UNLINK', KEYS[k + 2], KEYS[k + 3])
    redis.call('ZREM', KEYS[k], id)
  end
end
