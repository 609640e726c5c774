-- Decides which runs wait for each other. Those have the same line, in which run_order.lua gives them their turns:
--   job:<id>:line           all runs of a job with `oneAtATime`, which is the default for a rollout
--   job:<id>:line:<params>  the runs of a scheduled job with the same parameters
--   schedules:line:<id>     the runs of a schedule without a job
-- A run is named by the id of its workflow, or by `task:<id>` if it is a single task. It has its line in `inLine`,
-- unless that is the first kind.
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local Renames = require 'stage5_ops.automation.open_work.scripts.renames'
local Time = require 'lib.time'

local function single_task(run)
  return string.match(run, '^task:(.*)')
end

local function key_of(run)
  return space .. (single_task(run) and run or 'workflow:' .. run)
end

local function job_line(job)
  return space .. 'job:' .. job .. ':line'
end

-- Returns the key of the separate schedules that name a job, and don't allow overlap.
local function schedules_key(job)
  return space .. 'job:' .. job .. ':schedules'
end

-- Stores the rule of a job in its field `oneAtATime` or `sameParams`. Returns whether it has got a new one.
local function store_rule(job)
  local key = space .. 'job:' .. job
  local summary = hmget(key, 'summary')
  local one_at_a_time = decoded(summary).isRollout or decoded(summary).oneAtATime
  local overlap, is_own = hmget(space .. 'schedule:' .. job, 'overlap', 'ownedByJob')
  local is_scheduled = is_own and overlap ~= 'allow' or redis.call('EXISTS', schedules_key(job)) == 1
  local rule = one_at_a_time and 'oneAtATime' or summary and one_at_a_time == nil and is_scheduled and 'sameParams'
  if rule and hmget(key, rule) then
    return false
  end
  redis.call('HDEL', key, 'oneAtATime', 'sameParams')
  return rule and redis.call('HSET', key, rule, 1)
end

-- Returns the line in which a run is, or would be if it took turns. A run without a job may have none.
local function line_of(run)
  local job, line = hmget(key_of(run), 'job', 'inLine')
  return line and space .. line or job and job_line(job)
end

-- Returns whether a member of a line is still the run that has joined it, and not a later one with the same id.
local function belongs_to(run, line)
  local job = hmget(key_of(run), 'job')
  local job_of_line = string.match(line, '^job:([^:]+)', #space + 1) or false
  return job == job_of_line or job and Renames.heir_of(job) == job_of_line
end

local function is_by_params(line)
  return string.find(line, '^job:[^:]+:line:', #space + 1) ~= nil
end

-- Returns whether a job has `onEach`, or reaches such a job through its steps. Those jobs can change at any time.
local rollouts = {}
local function is_rollout(job)
  if rollouts[job] == nil then
    local summary = decoded(hmget(space .. 'job:' .. job, 'summary'))
    rollouts[job] = summary.isRollout or false
    for _, inner in ipairs(summary.stepJobs or {}) do
      rollouts[job] = rollouts[job] or is_rollout(inner)
    end
  end
  return rollouts[job]
end

local function digest(text)
  return string.sub(redis.sha1hex(text), 1, 16)
end

local function as_text(value)
  local is_empty = value == nil or value == cjson.null or type(value) == 'table' and not next(value)
  return is_empty and '' or type(value) == 'table' and cjson.encode(value) or tostring(value)
end

-- Returns a text that is equal for equal parameters (JSON). Defaults are left out, so that a job can gain or lose one.
local function digest_of(job, params)
  local declared = params ~= '{}' and decoded(hmget(space .. 'job:' .. job, 'spec')).params or {}
  local digests = {}
  for name, value in pairs(decoded(params)) do
    if as_text(value) ~= as_text((declared[name] or {}).default) then
      table.insert(digests, digest(name .. '=' .. as_text(value)))
    end
  end
  table.sort(digests)
  return digest(table.concat(digests))
end

-- Returns the line that today's definitions give a run, or a false value. With `heir`, it is a line of that job.
local function wanted_line(run, heir)
  local job, params = hmget(key_of(run), 'job', 'jobParams')
  job = heir or job
  if job then
    local one_at_a_time, same_params = hmget(space .. 'job:' .. job, 'oneAtATime', 'sameParams')
    if one_at_a_time or not single_task(run) and is_rollout(job) then
      return job_line(job)
    elseif not same_params then
      return false
    end
  end
  local schedule = string.match(string.gsub(single_task(run) or run, '%.run$', ''), '^(.+)%.%d+T%d+Z$')
  local overlap = schedule and hmget(space .. 'schedule:' .. schedule, 'overlap')
  if overlap == 'allow' then
    return false
  elseif job then
    return job_line(job) .. ':' .. digest_of(job, params)
  end
  return overlap and space .. 'schedules:line:' .. schedule
end

-- Stores and returns the line that a run joins. Returns nil for a step whose parameters are not final yet.
local function choose_line(run)
  local key, old = key_of(run), line_of(run)
  local line = wanted_line(run) or old
  local job, unresolved, had_turn = hmget(key, 'job', 'unresolved', 'firstTurnAt')
  if not line or unresolved and is_by_params(line) then
    return nil
  elseif line == old then
    return line
  elseif job and line == job_line(job) then
    redis.call('HDEL', key, 'inLine')
  else
    redis.call('HSET', key, 'inLine', string.sub(line, #space + 1))
  end
  if had_turn then
    redis.call('HSET', key, 'inLineSince', Time.stamp) -- Its earlier turns were in another line.
  end
  return line
end

-- Returns the outermost run if this one is inside of a shard, an item, or the task for one machine.
local function fanned_out_by(run)
  local runs = Nesting.runs_around(single_task(run) or hmget(key_of(run), 'parent'))
  for _, outer in ipairs(runs) do
    -- Their ids are `<workflow>.<step>.<number>`.
    if string.find(outer.step, '.', #outer.id + 2, true) then
      return runs[#runs].id
    end
  end
end

-- Returns whether two runs of a line do different parts of one workflow's work, as on two machines.
-- A written `oneAtATime: true` keeps even those apart.
local function share_turn(first, run)
  local job, machine = hmget(key_of(run), 'job', 'machine')
  local are_on_machines = machine and hmget(key_of(first), 'machine')
  local may_share = is_by_params(line_of(run))
    or are_on_machines and not decoded(hmget(space .. 'job:' .. job, 'summary')).oneAtATime
  local outermost = may_share and fanned_out_by(run)
  return outermost and outermost == fanned_out_by(first)
end

return {
  single_task = single_task, key_of = key_of, schedules_key = schedules_key, store_rule = store_rule, line_of = line_of,
  belongs_to = belongs_to, wanted_line = wanted_line, choose_line = choose_line, share_turn = share_turn,
}
