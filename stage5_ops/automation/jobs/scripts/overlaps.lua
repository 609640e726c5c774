-- Warns a run that begins beside another run of its job, although the `overlap` of a schedule says that they should not.
-- From the first run with such a schedule on, the job's field `openRuns` lists some runs that may not have ended.
-- A schedule without a job has its own runs in `runs`, and lists some retried ones in `retriedRuns`.
-- A run's `name` is its key without the namespace.
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local RunState = require 'lib.run_state'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

local MOST_LISTED, LAST_RUNS = 10, 100

local function id_of(name)
  return string.match(name, '^%l+:(.*)')
end

local function schedule_of(name)
  return string.match(name, '^%l+:(.+)%.%d+T%d+Z$') or string.match(name, '^%l+:(.+)%.%d+T%d+Z%.run$')
end

-- Returns whether a run is meant to run alone. If no schedule has started it, that of its job decides.
local function should_be_alone(job, name)
  local schedule = schedule_of(name)
  local overlap, owned = hmget(space .. 'schedule:' .. (schedule or job), 'overlap', 'ownedByJob')
  return (schedule or owned) and overlap and overlap ~= 'allow'
end

local function goes_on(name)
  local is_step, started = hmget(space .. name, 'workflow', 'startedAt')
  return (started or not is_step) and RunState.run_goes_on(space .. 'task:', space .. 'workflow:', id_of(name))
end

local function outermost(name)
  local nesting = Nesting.nesting_of(hmget(space .. name, 'parent') or id_of(name))
  return nesting and nesting.run or id_of(name)
end

-- Returns whether a limit keeps two runs apart, or a definition starts them together on purpose.
local function are_harmless(name, other)
  local limits, params = hmget(space .. name, 'limits', 'jobParams')
  local other_limits, other_params = hmget(space .. other, 'limits', 'jobParams')
  for key, most in pairs(decoded(limits)) do
    if most == 1 and decoded(other_limits)[key] == 1 then
      return true
    end
  end
  local schedule, other_schedule = schedule_of(name), schedule_of(other)
  local divide_work = schedule and other_schedule and schedule ~= other_schedule and params ~= other_params
  return divide_work or outermost(name) == outermost(other)
end

local function is_warned(name)
  return string.find(hmget(space .. name, 'warnings') or '', '{"kind":"overlap"', 1, true)
end

local function warn(job, name, other)
  if is_warned(name) then
    return
  end
  local number = hmget(space .. other, 'jobNumber')
  Warnings.add_warnings(space .. name, '{"kind":"overlap","other":'
    .. cjson.encode(number and job .. '#' .. number or id_of(other))
    .. ',"message":"it was started before another run had ended; `oneAtATime: true` prevents that"}\n')
end

-- Called when a run is created or retried. A job with `oneAtATime`, true or false, has settled the question.
local function on_begin(job, name)
  local key = space .. 'job:' .. job
  local listed, summary, ordered = hmget(key, 'openRuns', 'summary', 'oneAtATime')
  local alone = should_be_alone(job, name)
  if not (summary and (listed or alone)) then
    return
  end
  local settled = ordered or decoded(summary).oneAtATime == false
  local open = {}
  for _, other in ipairs(listed and decoded(listed) or redis.call('ZRANGE', key .. ':runs', -LAST_RUNS, -1)) do
    if other ~= name and goes_on(other) then
      open[math.min(#open + 1, MOST_LISTED - 1)] = other
      if not settled and (alone or should_be_alone(job, other)) and not are_harmless(name, other) then
        warn(job, name, other)
      end
    end
  end
  open[#open + 1] = name
  redis.call('HSET', key, 'openRuns', cjson.encode(open))
end

-- Warns a run of a schedule without a job, unless it may run beside the `other` one.
local function warn_without_job(schedule, name, other)
  if not (is_warned(name) or are_harmless(name, other)) then
    Warnings.add_warnings(space .. name, '{"kind":"overlap","other":' .. cjson.encode(id_of(other))
      .. ',"schedule":' .. cjson.encode(schedule) .. ',"message":"it was started before another run had ended"}\n')
  end
end

-- Called when a run of a schedule without a job is created or retried. Only a retry can make two of them overlap.
local function on_begin_without_job(name, is_retry)
  local schedule = schedule_of(name)
  if not schedule then
    return
  end
  local key = space .. 'schedule:' .. schedule
  local overlap, own, listed = hmget(key, 'overlap', 'runs', 'retriedRuns')
  if not overlap or overlap == 'allow' or not (is_retry or listed) then
    return
  end
  for id in string.gmatch(is_retry and own or '', '%S+') do
    local other = (redis.call('EXISTS', space .. 'task:' .. id) == 1 and 'task:' or 'workflow:') .. id
    if other ~= name and goes_on(other) then
      warn_without_job(schedule, name, other)
    end
  end
  local open = {}
  for _, other in ipairs(decoded(listed)) do
    if other ~= name and goes_on(other) then
      open[math.min(#open + 1, MOST_LISTED - 1)] = other
      warn_without_job(schedule, name, other)
    end
  end
  if is_retry then
    open[#open + 1] = name
  end
  if open[1] then
    redis.call('HSET', key, 'retriedRuns', cjson.encode(open))
  else
    redis.call('HDEL', key, 'retriedRuns')
  end
end

-- Called with each retried task that has a job, or is `tracked` because its run belongs to a job or schedule.
local retried = {}
local function on_retry(task)
  local name = task.workflow and 'workflow:' .. task.workflow or 'task:' .. task.id
  if retried[name] then
    return
  end
  retried[name] = task.workflow
  local job, tracked = hmget(space .. name, 'job', 'tracked')
  if job then
    on_begin(job, name)
  elseif tracked then
    on_begin_without_job(name, true)
  end
end

-- A step that names a job of one command is a run of that job. It counts only from its start, because it may be skipped.
local function on_start(task)
  local workflow = hmget(task.key, 'workflow')
  if workflow and hmget(space .. 'workflow:' .. workflow, 'job') ~= task.job then
    on_begin(task.job, 'task:' .. task.id)
  end
end

return { on_begin = on_begin, on_begin_without_job = on_begin_without_job, on_retry = on_retry, on_start = on_start }
