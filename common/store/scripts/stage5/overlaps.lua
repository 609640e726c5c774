-- Warns a run that begins beside another run of its job, although the `overlap` of a schedule says that they should not.
-- From the first run with such a schedule on, the job's field `openRuns` lists some runs that may not have ended.
-- A run's `name` is its key without the namespace.
local Nesting = require 'stage5.nesting'
local RunState = require 'lib.run_state'
local Warnings = require 'stage5.warnings'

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

local function warn(job, name, other)
  if string.find(hmget(space .. name, 'warnings') or '', '{"kind":"overlap"', 1, true) then
    return
  end
  local number = hmget(space .. other, 'jobNumber')
  -- Older processes can show only the `message`.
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

-- Called with each retried task that has a job.
local retried = {}
local function on_retry(task)
  if not task.workflow then
    on_begin(task.job, 'task:' .. task.id)
  elseif not retried[task.workflow] then
    retried[task.workflow] = true
    local job = hmget(space .. 'workflow:' .. task.workflow, 'job')
    if job then
      on_begin(job, 'workflow:' .. task.workflow)
    end
  end
end

-- A step that names a job of one command is a run of that job. It counts only from its start, because it may be skipped.
local function on_start(task)
  local workflow = hmget(task.key, 'workflow')
  if workflow and hmget(space .. 'workflow:' .. workflow, 'job') ~= task.job then
    on_begin(task.job, 'task:' .. task.id)
  end
end

return { on_begin = on_begin, on_retry = on_retry, on_start = on_start }
