-- Notes the changes after which Python has to update a rule or its records (updates.py).
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Renames = require 'stage5_ops.automation.open_work.scripts.renames'
local Time = require 'lib.time'

local function note_one(job)
  redis.call('HINCRBY', Records.key_of(job), 'changes', 1)
  redis.call('HSETNX', Records.key_of(job), 'changedAt', Time.now_text)
  Records.wake(job)
end

-- Called when a job, or a schedule without one, was stored or deleted.
local function note_definition(job)
  note_one(job)
  for _, user in ipairs(redis.call('SMEMBERS', Records.key_of(job, 'users'))) do
    note_one(user)
  end
end

-- Returns the job that a schedule (JSON) starts, or else its own id.
local function owner_of(id, json)
  local job = decoded(json).job
  return type(job) == 'string' and job or id
end

-- Returns whether a schedule (JSON) needs a rule. Only the last run of a plain one counts, which needs none.
local function needs_rule(id, json)
  return hmget(Records.key_of(id), 'rule') or string.find(json, 'TASK_SCHEDULED_AT', 1, true)
    or string.find(json, '"job"', 1, true) or string.find(json, '"files"', 1, true)
end

-- Removes all that is stored about the work of a job.
local function forget(job)
  for _, list in ipairs(Records.LISTS) do
    redis.call('UNLINK', Records.key_of(job, 'list:' .. list))
    redis.call('ZREM', space .. 'works:listed:' .. list, job)
  end
  for part in string.gmatch('records periods backfills for-followers changed to-check planned', '%S+') do
    redis.call('UNLINK', Records.key_of(job, part))
  end
  redis.call('UNLINK', Records.key_of(job))
  redis.call('ZREM', space .. 'works:due', job)
  for _, entry in ipairs(redis.call('ZRANGEBYLEX', Records.unfinished, '[' .. job .. ' ', '(' .. job .. '!')) do
    redis.call('ZREM', Records.unfinished, entry)
  end
end

-- Called when a schedule changes from the definition `old` to `new`. Both are JSON, or a false value if there is none.
local function note_schedule(id, old, new)
  local before, after = old and owner_of(id, old), new and owner_of(id, new)
  if after == id and Renames.heir_of(id) ~= id and not decoded(new).job then
    Renames.reuse(id)
    note_definition(id)
  end
  if before and before ~= id and before ~= after then
    redis.call('SREM', Records.key_of(before, 'schedules'), id)
  end
  if after and after ~= id then
    redis.call('SADD', Records.key_of(after, 'schedules'), id)
  end
  if before and before ~= after and (before ~= id or needs_rule(id, old)) then
    note_definition(before)
  elseif before and before ~= after then
    forget(id)
  end
  if after and (after ~= id or needs_rule(id, new)) then
    note_definition(after)
  end
end

-- Called when the times of a schedule (fire.lua) have been handled. `stored` has its fields from before.
local function note_times(schedule, stored)
  local is_unchanged = hmget(schedule.key, 'next') == stored.next and table.concat(schedule.waiting, ' ') == stored.waiting
  if is_unchanged and not schedule.taken[1] then
    return
  end
  local job = owner_of(schedule.id, (hmget(schedule.key, 'spec')))
  local mode, changed = hmget(Records.key_of(job), 'mode', 'changedAt')
  if (mode or 'last') == 'last' and not changed then
    return
  end
  for _, time in ipairs(schedule.taken) do
    if string.find(time, '%*$') then
      redis.call('SADD', Records.key_of(job, 'backfills'), schedule.id .. ' ' .. time)
    end
  end
  Records.wake(job)
end

return { note_definition = note_definition, note_schedule = note_schedule, note_times = note_times, forget = forget }
