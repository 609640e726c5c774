-- Gives the same id to runs that do the same work: those of one job with equal parameters. `owner` and `rules` are as in
-- work_rules.lua. An id begins with 'd' if its work has a day, else with 'u'.
local Time = require 'lib.time'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local function digest(text)
  return string.sub(redis.sha1hex(text), 1, 16)
end

-- Returns a digest of each of these parameters (JSON) that lacks its first default. Digests sort alike in each locale.
local function digests_of(rules, params, is_left_out)
  local digests = {}
  for name, value in pairs(decoded(params)) do
    local text = WorkRules.as_text(value, params)
    if text ~= (rules.defaults[name] or '') and not (is_left_out and is_left_out(name)) then
      digests[#digests + 1] = digest(name .. '=' .. text)
    end
  end
  table.sort(digests)
  return digests
end

-- Returns a text that is equal for runs which differ only in the values that change by themselves.
local function series_of(rules, params)
  return table.concat(digests_of(rules, params, function(name)
    return rules.days[name] or rules.passed[name]
  end))
end

-- Returns a text that is equal for the runs of a job with the same parameters (JSON), also across its revisions.
local function of_params(job, params)
  return digest(table.concat(digests_of(WorkRules.read({ id = job, kind = 'job' }), params)))
end

local function has_any(names, params)
  for name, value in pairs(decoded(params)) do
    if names[name] and WorkRules.as_text(value, params) ~= '' then
      return true
    end
  end
  return false
end

local function has_record(owner, id)
  local open, undone, done, closed =
    hmget(space .. 'work:' .. owner.id, 'open:' .. id, 'undone:' .. id, 'done:' .. id, 'closed:' .. id)
  return open or undone or done or closed
end

-- Returns the id for these parameters (JSON). If each run counts and no parameter tells them apart, their `moment` does:
-- a time or a date.
local function id_at(owner, params, moment)
  local rules = WorkRules.read(owner)
  if rules.once then
    return 'd' .. digest('once' .. table.concat(digests_of(rules, params, function(name)
      return not rules.once[name]
    end)))
  end
  local parts = digests_of(rules, params)
  local has_day = has_any(rules.days, params)
  if not has_day and moment and rules.repair == 'all' and (rules.readsTime or not has_any(rules.passed, params)) then
    has_day = true
    table.insert(parts, digest(moment))
  end
  table.insert(parts, owner.kind)
  table.sort(parts)
  local hash = digest(table.concat(parts))
  -- Work keeps its letter if the rules change. Earlier releases chose it by the look of the values.
  local other = (has_day and 'u' or 'd') .. hash
  return has_record(owner, other) and other or (has_day and 'd' or 'u') .. hash
end

-- Returns the id of a run for this `time`. The `day` that its steps work on, if any, takes the place of that time.
local function id_of(owner, params, time, day)
  if not day or day == '' then
    return id_at(owner, params, time)
  end
  -- Work from release 0.22.0 keeps the id of its time, and the id of its day leads there (note_step_day.lua).
  local of_time = time and id_at(owner, params, time)
  if of_time and has_record(owner, of_time) then
    return of_time
  end
  local of_day = id_at(owner, params, day)
  return hmget(space .. 'work:' .. owner.id, 'same:' .. of_day) or of_day
end

-- Returns whether this work counts by itself. A run by hand has no time, so it does no day of a job that needs one.
local function counts(rules, id)
  local has_values = next(rules.days) ~= nil or next(rules.passed) ~= nil and not rules.readsTime
  return rules.repair == 'all' and (has_values or string.sub(id, 1, 1) == 'd')
end

-- Returns the schedule and the time in a run's name, like `task:sync.20270101T020000Z`; nothing for other names.
local function schedule_and_time(name)
  -- The copy of a run, whole or from a step, has the name of the first run with a number, and does its work.
  local first = string.match(name, '^(.-)%-[%d%-]+$')
  local job, tracked
  if first then
    job, tracked = hmget(space .. name, 'job', 'tracked')
  end
  local plain = string.gsub((job or tracked) and first or name, '%.run$', '')
  local schedule, time = string.match(plain, '^%l+:(.+)%.(%d+T%d+Z)$')
  local written = string.gsub(time or '', '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z$', '%1-%2-%3T%4:%5:%6.000Z')
  if Time.instant(written) then
    return schedule, written
  end
end

-- Returns the time that a run has in TASK_SCHEDULED_AT, if any.
local function scheduled_at(name)
  local _, time = schedule_and_time(name)
  if time then
    return time
  end
  local env, spec = hmget(space .. name, 'env', 'spec')
  time = string.match(env or spec or '', '"TASK_SCHEDULED_AT": ?"([%d%-]+T[%d:]+)Z"')
  return time and time .. '.000Z'
end

-- Returns the time for which a run was planned, if any. A follower has that of the run that it follows.
local function planned_at(name)
  local _, time = schedule_and_time(name)
  return time or hmget(space .. name, 'plannedAt') or nil
end

-- Returns the id of a stored run's work, even if an earlier release has created it. An archived run needs its `day`.
local function of_run(owner, name, params, day)
  local work, step_day = hmget(space .. name, 'work', 'stepDay')
  -- A run that comes back from the archive may be older than the field `once`.
  if work and hmget(space .. 'work:' .. owner.id, 'once') then
    work = nil
  end
  return work or id_of(owner, params, scheduled_at(name) or planned_at(name), step_day or day)
end

-- Returns the schedule for which a person's run stands in: one that does its open work, a "run now", or their follower.
local function stands_in_for(name)
  return hmget(space .. name, 'standsInFor') or string.find(name, 'Z%.run$') and schedule_and_time(name) or nil
end

-- Returns the `schedule` that has caused a run, its `plannedAt`, the `day` of its steps, and whether it `isDue`:
-- asked for by that time itself.
local function origin_of(name)
  local started_by, day = hmget(space .. name, 'jobStartedBy', 'stepDay')
  -- Runs without a job lack that field, and so do archived ones. A person has started a copy.
  local is_fired = not started_by and not string.find(name, '%-%d+$')
  local schedule = string.match(started_by or '', '^schedule:(.+)') or is_fired and schedule_and_time(name) or nil
  local planned = planned_at(name)
  local is_due = schedule and planned and not stands_in_for(name) or false
  return { schedule = schedule, plannedAt = planned, day = day or nil, isDue = is_due }
end

return {
  id_of = id_of, id_at = id_at, has_record = has_record, of_run = of_run, series_of = series_of, counts = counts,
  schedule_and_time = schedule_and_time, planned_at = planned_at, stands_in_for = stands_in_for, origin_of = origin_of,
  of_params = of_params,
}
