-- read_rows: returns what is stored about the days of some jobs, or schedules without a job. Writes nothing.
-- Returns JSON, per job: a StoredRow (store.py). Most records stay JSON text, so that Redis need not decode them
local Gaps = require 'stage5_ops.automation.gaps.scripts.gaps'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

-- Records from before `since` (ms) are left out. Each of `jobs` has its `id`, and the ids of its `schedules`.
local since, jobs = ARGV[3], decoded(ARGV[4])

local MOST_RUNNING, MOST_DUE = 200, 200

local function as_table(value)
  return type(value) == 'table' and value or {}
end

-- Returns a record for a run, with all that is still known about it.
local function record_of(run)
  local record = WorkIds.origin_of(run)
  local params, number, created = hmget(space .. run, 'jobParams', 'jobNumber', 'createdAt')
  record.run = run
  record.number = tonumber(number or 0)
  record.params = params or nil
  record.standsInFor = WorkIds.stands_in_for(run)
  record.createdAt = created or nil
  return record
end

-- An earlier release has stored only the run of a success.
local function completed(json)
  local stored = not string.find(json, '"plannedAt"', 1, true) and decoded(json)
  if not (stored and stored.run) then
    return json
  end
  local record = record_of(stored.run)
  if not record.schedule and not record.createdAt then
    record.schedule = WorkIds.schedule_and_time(stored.run)
  end
  record.number = stored.number
  record.began = stored.began
  return cjson.encode(record)
end

-- Returns the records since `since`, by their fields.
local function records_of(key)
  local records = {}
  for list, prefix in pairs({ open = 'open:', undone = 'undone:', settled = '' }) do
    for _, member in ipairs(redis.call('ZRANGEBYSCORE', key .. ':' .. list, since, '+inf')) do
      local json = redis.call('HGET', key, prefix .. member)
      records[prefix .. member] = json and completed(json) or nil
    end
  end
  return records
end

local function unfinished_runs(job)
  local runs = {}
  local key = space .. 'works:unfinished'
  for n, entry in ipairs(redis.call('ZRANGEBYLEX', key, '[' .. job .. ' ', '(' .. job .. '!', 'LIMIT', 0, MOST_RUNNING)) do
    local work, run = string.match(entry, ' (%S+) (%S+)$')
    runs[n] = record_of(run)
    runs[n].work = work
  end
  return runs
end

-- Returns the values of after:ends for the starts of a follower that are due.
local due_members
local function due_starts(job)
  due_members = due_members or redis.call('ZRANGE', space .. 'after:due', 0, MOST_DUE - 1)
  local starts = {}
  for _, member in ipairs(due_members) do
    if string.sub(member, 1, #job + 1) == job .. ' ' then
      local is_stuck = redis.call('HEXISTS', space .. 'after:troubles', member) == 1
      table.insert(starts, { ended = hmget(space .. 'after:ends', member) or '{}', isStuck = is_stuck })
    end
  end
  return starts
end

local function schedules_of(job, ids)
  local schedules = {}
  for _, id in ipairs(ids) do
    local key = space .. 'schedule:' .. id
    local json, paused, waiting, trouble = hmget(key, 'spec', 'paused', 'waiting', 'trouble')
    local spec = decoded(json)
    if json and (type(spec.job) == 'string' and spec.job or id) == job then
      local schedule = { id = id, timetable = LeftOut.timetable_of(json), params = cjson.encode(as_table(spec.params)),
        catchUp = spec.catchUp, jitter = spec.jitter, paused = paused or 'false', waiting = waiting or '',
        isStuck = (trouble or '') ~= '' }
      schedule.createdAt, schedule.updatedAt, schedule.since, schedule.last, schedule.next =
        hmget(key, 'createdAt', 'updatedAt', 'since', 'last', 'next')
      table.insert(schedules, schedule)
    end
  end
  return schedules
end

local function gaps_of(job)
  local gaps = redis.call('LRANGE', Gaps.gaps_key(job.id), 0, -1)
  for _, id in ipairs(job.schedules) do
    for _, gap in ipairs((Gaps.find(id))) do
      gaps[#gaps + 1] = gap.basis.owner.id == job.id and cjson.encode(gap) or nil
    end
  end
  return gaps
end

local function row_of(job)
  local owner, key = WorkRules.owner_named(job.id), space .. 'work:' .. job.id
  local json, created = hmget(space .. owner.kind .. ':' .. job.id, 'spec', 'createdAt')
  local spec = owner.kind == 'job' and decoded(json) or {}
  local defaults = {}
  for name, parameter in pairs(as_table(spec.params)) do
    defaults[name] = parameter.default
  end
  return {
    kind = owner.kind, createdAt = created or '', rules = WorkRules.read(owner), zone = spec.timezone, after = spec.after,
    defaults = defaults, daysSince = hmget(key, 'daysSince') or nil, droppedUntil = WorkRecords.dropped_until(job.id),
    older = redis.call('ZCOUNT', key .. ':open', '-inf', '(' .. since)
      + redis.call('ZCOUNT', key .. ':undone', '-inf', '(' .. since),
    records = records_of(key), running = unfinished_runs(job.id), notes = redis.call('HVALS', LeftOut.notes_key(job.id)),
    dueStarts = type(spec.after) == 'table' and due_starts(job.id) or {}, schedules = schedules_of(job.id, job.schedules),
    gaps = gaps_of(job),
  }
end

local rows = {}
for n, job in ipairs(jobs) do
  rows[n] = row_of(job)
end
return cjson.encode(rows)
