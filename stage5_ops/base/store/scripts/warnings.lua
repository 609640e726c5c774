-- The warnings of runs (common/features/stage5/run_warnings.py).
-- Python builds most messages from the `kind` and values of a line, and ignores its `message`. Don't change that member:
-- lines are compared as text, so a stored warning would be added a second time.
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local MissedMachines = require 'stage5_ops.base.store.scripts.missed_machines'

-- Marks the job of a task or workflow. From then on, its successes leave notes, which end a streak of warnings or failures.
local function mark_job_of(run)
  local job = hmget(run, 'job')
  if job and redis.call('EXISTS', space .. 'job:' .. job) == 1 then
    redis.call('HSET', space .. 'job:' .. job, 'hadWarnings', 1)
  end
end

-- Appends lines to the warnings of a task, unless it has them. Returns whether they were new.
local function add_warnings(task, lines)
  local known = lines ~= '' and (hmget(task, 'warnings') or '')
  if not known or string.find(known, lines, 1, true) then
    return false
  end
  redis.call('HSET', task, 'warnings', known .. lines)
  mark_job_of(task)
  local workflow = hmget(task, 'workflow')
  if workflow and redis.call('EXISTS', space .. 'workflow:' .. workflow) == 1 then
    redis.call('HSET', space .. 'workflow:' .. workflow, 'hadWarnings', 1)
    mark_job_of(space .. 'workflow:' .. workflow)
  end
  return true
end

-- Adds the `runWarning` of a skipped or failed step to the warnings of its workflow. Equal lines are added once.
local function warn_of_step(task)
  local line, workflow = hmget(task, 'runWarning', 'workflow')
  if line then
    add_warnings(space .. 'workflow:' .. workflow, line)
  end
end

-- Removes a line from the warnings of a task or workflow.
local function withdraw(run, line)
  local known = hmget(run, 'warnings') or ''
  local first, last = string.find(known, line, 1, true)
  if known == line then
    redis.call('HDEL', run, 'warnings')
  elseif first then
    redis.call('HSET', run, 'warnings', string.sub(known, 1, first - 1) .. string.sub(known, last + 1))
  end
end

-- Takes the `runWarning` of a step back when the step is retried.
local function withdraw_step_warning(task)
  local line, workflow = hmget(task, 'runWarning', 'workflow')
  if line then
    redis.call('HDEL', task, 'runWarning')
    withdraw(space .. 'workflow:' .. workflow, line)
  end
end

-- Removes the warnings about the machines that were left out and added later.
local function withdraw_left_out(run)
  local added, known = hmget(run, 'addedMachines', 'warnings')
  if not (added and known) then
    return
  end
  local machines, kept = {}, {}
  for _, machine in ipairs(decoded(added)) do
    machines[machine] = true
  end
  for line in string.gmatch(known, '[^\n]+\n') do
    local warning = decoded(line)
    kept[#kept + 1] = not (warning.kind == 'agent-left-out' and machines[warning.agent]) and line or nil
  end
  if kept[1] then
    redis.call('HSET', run, 'warnings', table.concat(kept))
  else
    redis.call('HDEL', run, 'warnings')
  end
end

-- Warns of those `kept` tasks that have used the value of a step that runs again. The keys of `reopened` are task ids.
local function warn_of_stale_values(kept, reopened)
  local again = {}
  for id in pairs(kept[1] and reopened or {}) do
    -- The id of a shard or an item is that of its step with a number.
    again[id], again[string.match(id, '^(.*)%.%d+$') or id] = true, true
  end
  for _, id in ipairs(kept) do
    local task = space .. 'task:' .. id
    local step, workflow = hmget(task, 'step', 'workflow')
    local plan = decoded(step)
    local values = { plan.onlyIf or false, plan.forEach or false }
    for _, value in pairs(plan.params or {}) do
      values[#values + 1] = value
    end
    for _, value in ipairs(values) do
      while type(value) == 'table' and type(value.task) == 'string' do
        if again[workflow .. '.' .. value.task] then
          add_warnings(task, '{"kind":"stale-value","step":' .. cjson.encode(value.task)
            .. ',"message":"it used a value from before a retry"}\n')
          Archive.queue_for_archive(id, task)
        end
        value = value.default
      end
    end
  end
end

-- Returns a warning of the task `name` of a child run as a line for the step of that run, and the warning's kind.
local function as_inner_warning(line, name)
  local inner = decoded(line).inner
  local rest = string.gsub(line, '^{"inner":"[^"]*",', '{')
  return '{"inner":"' .. name .. (inner and ': ' .. inner or '') .. '",' .. string.sub(rest, 2), decoded(line).kind or ''
end

-- Returns whether the agent of this result was lost or stopped.
local function was_interrupted(result)
  return result.reason == 'AGENT_STOPPED' or result.reason == 'FENCED' or result.reason == 'AGENT_LOST'
end

-- Called when a command has started on this agent, and will start again because the agent was lost or stopped.
local function on_restart(task, agent)
  add_warnings(task, '{"kind":"restarted","agent":' .. cjson.encode(agent) .. '}\n')
end

-- Keeps the warnings of a task that is being deleted, for `remember`. `first`: no task of its run came before it.
local function remember_warnings(owner, task, first)
  local status, own, workflow = hmget(task, 'status', 'warnings', 'workflow')
  if first then
    redis.call('HDEL', owner, 'purgedWarnings')
  end
  local lines = workflow and hmget(space .. 'workflow:' .. workflow, 'warnings') or status == 'SUCCESS' and own
  if lines then
    redis.call('HSETNX', owner, 'purgedWarnings', lines)
  end
  local name = workflow and string.sub(task, #space + #'task:' + #workflow + 2)
  if name and status == 'SUCCESS' and MissedMachines.lacks_machine(lines)(name) then
    redis.call('HSET', owner, 'purgedStatus', 'FAILED')
  end
end

return {
  mark_job_of = mark_job_of, add_warnings = add_warnings, warn_of_step = warn_of_step, withdraw = withdraw,
  withdraw_step_warning = withdraw_step_warning, withdraw_left_out = withdraw_left_out,
  warn_of_stale_values = warn_of_stale_values, as_inner_warning = as_inner_warning, was_interrupted = was_interrupted,
  on_restart = on_restart, remember_warnings = remember_warnings,
}
