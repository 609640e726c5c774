-- versions: shows which jobs, schedules and rights to secrets have changed since an earlier call. It writes nothing.
-- KEYS    8 jobs:all  9 the prefix of jobs  10 the index of schedules  11 the prefix of schedules  12 secrets
-- Returns one line for each job, schedule and secret: its kind, its id, and a text that changes with it
local lines = {}
for _, id in ipairs(redis.call('SMEMBERS', KEYS[8])) do
  local job = { fields(KEYS[9] .. id, 'revision', 'trusted', 'digest') }
  lines[#lines + 1] = 'job ' .. id .. ' ' .. (job[1] or '') .. (job[2] == job[3] and ' trusted' or '')
end
for _, id in ipairs(redis.call('ZRANGE', KEYS[10], 0, -1)) do
  -- A schedule that is deleted and stored again repeats its revisions, so the digest counts.
  local schedule = { fields(KEYS[11] .. id, 'digest', 'trusted', 'paused', 'calendarRevision', 'next') }
  lines[#lines + 1] = 'schedule ' .. id .. ' ' .. (schedule[1] or '') .. (schedule[3] or '') .. (schedule[4] or '')
    .. (schedule[2] == schedule[1] and ' trusted' or '') .. (schedule[5] == '' and ' ended' or '')
end
local secrets = redis.call('HGETALL', KEYS[12])
for at = 1, #secrets, 2 do
  -- The key's id comes before the encrypted value, which can be large, and the rights come after it.
  local record = secrets[at + 1]
  lines[#lines + 1] = 'secret ' .. secrets[at] .. ' ' .. string.sub(record, 1, 40)
    .. string.sub(record, string.find(record, '"jobs"', 1, true) or 1)
end
return table.concat(lines, '\n')
