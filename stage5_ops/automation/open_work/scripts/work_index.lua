-- Lists the jobs whose days count, and their schedules, so that the table of days need not read every definition.
-- stage5_ops/automation/open_work/keys.py describes the keys.
local Time = require 'lib.time'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local function set_or_delete(key, field, value)
  if value then
    redis.call('HSET', space .. key, field, value)
  else
    redis.call('HDEL', space .. key, field)
  end
end

-- Lists or unlists the job and the schedule with this id. `schedule` is the schedule's definition (JSON), or false.
local function update(id, schedule)
  local started = decoded(schedule).job
  local is_job, summary = hmget(space .. 'job:' .. id, 'digest', 'summary')
  local is_jobless = schedule and not is_job and type(started) ~= 'string'
  local rules = is_job and WorkRules.read({ id = id, kind = 'job' }) or is_jobless and WorkRules.of_schedule(schedule)
  local is_dated = rules and rules.repair == 'all'
  local leader = (decoded(summary).after or {}).job or ''
  set_or_delete('works:dated', id, is_dated and leader)
  if is_dated then
    redis.call('HSETNX', space .. 'work:' .. id, 'daysSince', Time.stamp)
  else
    redis.call('HDEL', space .. 'work:' .. id, 'daysSince')
  end
  local job = is_jobless and id or type(started) == 'string' and started
  -- The job of a separate schedule may get a date later.
  set_or_delete('works:schedules', id, (is_dated or job ~= id) and job)
end

-- Call it after a job was stored or deleted.
local function refresh(id)
  update(id, (hmget(space .. 'schedule:' .. id, 'spec')))
end

-- Call it when a separate schedule (JSON) is stored. It can give its job a date that moves.
local function note_schedule(id, json)
  local job = decoded(json).job
  WorkRules.note_schedule(json)
  if type(job) == 'string' then
    refresh(job)
  end
  update(id, json)
end

local function forget_schedule(id)
  update(id, false)
end

return { refresh = refresh, note_schedule = note_schedule, forget_schedule = forget_schedule }
