-- versions: shows which jobs, schedules and rights to secrets have changed since an earlier call. It writes nothing.
-- Returns one line for each job, schedule and secret: its kind, its id, and a text that changes with it

local jobs, job_prefix, schedules, schedule_prefix, all_secrets = KEYS[8], KEYS[9], KEYS[10], KEYS[11], KEYS[12]

local lines = {}
for _, id in ipairs(redis.call('SMEMBERS', jobs)) do
  local revision, trusted, digest = hmget(job_prefix .. id, 'revision', 'trusted', 'digest')
  lines[#lines + 1] = 'job ' .. id .. ' ' .. (revision or '') .. (trusted == digest and ' trusted' or '')
end
for _, id in ipairs(redis.call('ZRANGE', schedules, 0, -1)) do
  -- A schedule that is deleted and stored again repeats its revisions, so the digest counts.
  local digest, trusted, paused, calendar_revision, next_time, paused_until =
    hmget(schedule_prefix .. id, 'digest', 'trusted', 'paused', 'calendarRevision', 'next', 'pausedUntil')
  lines[#lines + 1] = 'schedule ' .. id .. ' ' .. (digest or '') .. (paused or '') .. (calendar_revision or '')
    .. (paused_until or '')
    .. (trusted == digest and ' trusted' or '') .. (next_time == '' and ' ended' or '')
end
local secrets = redis.call('HGETALL', all_secrets)
for at = 1, #secrets, 2 do
  -- The key's id comes before the encrypted value, which can be large, and the rights come after it.
  local record = secrets[at + 1]
  lines[#lines + 1] = 'secret ' .. secrets[at] .. ' ' .. string.sub(record, 1, 40)
    .. string.sub(record, string.find(record, '"jobs"', 1, true) or 1)
end
return table.concat(lines, '\n')
