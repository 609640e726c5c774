-- Runs that must not overlap wait in a line; run_lines.lua says in which. The run that has the turn has the score 0, and
-- the others wait by their numbers. Their steps have the name of that run in `behind`, and `judge` holds them back.
local CalledOff = require 'stage5_ops.automation.jobs.scripts.called_off'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local NewerRuns = require 'stage5_ops.automation.jobs.scripts.newer_runs'
local Queue = require 'lib.queue'
local RunLines = require 'stage5_ops.automation.jobs.scripts.run_lines'
local Status = require 'lib.status'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

local function single_task(run)
  return RunLines.single_task(run)
end

local function key_of(run)
  return RunLines.key_of(run)
end

-- Returns the ids of a run's tasks without its items.
local function tasks_of(run)
  local ids = { single_task(run) }
  for name in string.gmatch(Workflows.step_names(key_of(run)), '%S+') do
    ids[#ids + 1] = run .. '.' .. name
  end
  return ids
end

-- Returns whether any work of a run is left. A step that fails for a reason of its own can end before its work does.
local function goes_on(run)
  if single_task(run) then
    return not Status.final[hmget(key_of(run), 'status') or 'SUCCESS']
  elseif not Ends.workflow_end(run) then
    return true
  end
  for _, id in ipairs(tasks_of(run)) do
    local child, items = hmget(space .. 'task:' .. id, 'child', 'itemsMade')
    if items and Groups.group_is_open(id) or child and goes_on(child) then
      return true
    end
  end
end

local function give_turn(run)
  redis.call('ZADD', RunLines.line_of(run), 0, run)
  redis.call('HSETNX', key_of(run), 'firstTurnAt', Time.stamp)
  for _, id in ipairs(tasks_of(run)) do
    local task = space .. 'task:' .. id
    local status, waits = hmget(task, 'status', 'waitsFor')
    if status == 'PENDING' and redis.call('HDEL', task, 'behind') == 1 and waits then
      if not single_task(run) then
        NewerRuns.warn_ahead({ id = id, key = task, workflow = run }) -- It may have waited for a newer run.
      end
      redis.call('ZADD', space .. 'queue:delayed', Time.now_text, id)
      Queue.send_wakeup('bell:needs')
    end
  end
end

-- If a run has waited and has never begun, a task-manager must choose its machines and revisions again before it gets
-- the turn (begin_run.lua). Returns the waiting step by which to ask for that.
local new_runs = {}
local function step_to_begin(run)
  local job, each, spec, had_turn, decisions = hmget(key_of(run), 'job', 'each', 'spec', 'firstTurnAt', 'decisions')
  local has_choices = job and ((each or '') ~= '' or string.find(spec or '', '"job"', 1, true))
  if not has_choices or new_runs[run] or had_turn or decisions then
    return
  end
  local step
  for _, id in ipairs(tasks_of(run)) do
    local status, attempt, behind = hmget(space .. 'task:' .. id, 'status', 'attempt', 'behind')
    -- It has begun without `firstTurnAt` if it is older than that field, or than the job's `oneAtATime`.
    if attempt ~= '0' or status == 'PENDING' and not behind then
      return
    end
    step = step or status == 'PENDING' and id
  end
  return step
end

local asked = {}
local function offer_turn(run)
  asked[run] = asked[run] or step_to_begin(run)
  if asked[run] then
    Steps.queue_step(asked[run])
  else
    give_turn(run)
  end
end

local function is_waiting(run)
  local line = RunLines.line_of(run)
  return line and tonumber(redis.call('ZSCORE', line, run) or 0) > 0
end

-- Returns whether a waiting run is about to get the turn: it is the first of its line, or shares the turn of the first.
local function is_next(run)
  if not is_waiting(run) then
    return false
  end
  local first = unpack(redis.call('ZRANGE', RunLines.line_of(run), 0, 0))
  return (first == run or not is_waiting(first) and RunLines.share_turn(first, run)) and not CalledOff.causes_of(run)
end

-- Passes the turn on if its run has ended, and returns the first run of the line.
local function advance(line)
  while true do
    local run, score = unpack(redis.call('ZRANGE', line, 0, 0, 'WITHSCORES'))
    if not run or RunLines.belongs_to(run, line) and goes_on(run) then
      if run and tonumber(score) > 0 and is_next(run) then
        offer_turn(run)
      end
      return run
    end
    redis.call('ZREM', line, run)
  end
end

-- Puts a run that takes turns in line, unless it is there. Returns its line, or nil if it can't be chosen yet.
local function join(run)
  local line = RunLines.line_of(run)
  if not (line and redis.call('ZSCORE', line, run)) then
    line = RunLines.choose_line(run)
  end
  if line then
    redis.call('ZADD', line, 'NX', hmget(key_of(run), 'jobNumber') or 1, run)
  end
  return line
end

-- Puts the run of a PENDING task in line, unless it is there or takes no turns. Returns whether the task has to wait.
local function must_wait(task, run)
  local line = run and hmget(key_of(run), 'inLineSince') and join(run)
  redis.call('HSETNX', task.key, 'behind', '') -- It stays empty if the run waits only for a task-manager.
  local first = line and advance(line)
  if first and first ~= run and is_next(run) then
    offer_turn(run)
  end
  if not (first and is_waiting(run)) then
    redis.call('HDEL', task.key, 'behind')
    return false
  end
  if first ~= run then
    local job, number = hmget(key_of(first), 'job', 'jobNumber')
    redis.call('HSET', task.key, 'behind', number and job .. '#' .. number or single_task(first) or first)
  end
  redis.call('HSET', task.key, 'waitsFor', '')
  return true
end

-- Lets the runs of a schedule without a job have the turn that are in progress when another one is retried.
local function add_scheduled_runs(line, retried)
  local schedule = string.match(line, '[^:]+$')
  for id in string.gmatch(hmget(space .. 'schedule:' .. schedule, 'runs') or '', '%S+') do
    local run = redis.call('EXISTS', space .. 'task:' .. id) == 1 and 'task:' .. id or id
    if run ~= retried and goes_on(run) then
      redis.call('ZADD', line, 'NX', 0, run)
    end
  end
end

-- Returns whether a run takes turns, and marks it then. A run that has been in line always returns to it, so that
-- deleting the job ends no order.
local function takes_turns(run, is_retry)
  local job, since = hmget(key_of(run), 'job', 'inLineSince')
  local line = not (job and since) and RunLines.wanted_line(run)
  if line and not job then
    -- The schedule itself keeps its runs apart, so they need a line only while one is retried.
    if is_retry then
      add_scheduled_runs(line, run)
    else
      line = redis.call('EXISTS', line) == 1
    end
  end
  return (since or line) and redis.call('HSETNX', key_of(run), 'inLineSince', Time.stamp)
end

-- Returns whether a task is a whole run of its job. Of a step with `forEach`, the items are.
local function is_whole_run(task)
  local job, workflow, plan = hmget(task, 'job', 'workflow', 'step')
  return not workflow or hmget(key_of(workflow), 'job') ~= job and not string.find(plan or '', '^{"kind"')
end

-- Called with each new or retried task of a job or schedule. Returns whether it has to wait for `judge`.
local function enter(task)
  local own = 'task:' .. task.id
  local alone = is_whole_run(task.key) and takes_turns(own, task.status)
  local with_run = task.workflow and not task.itemOf and takes_turns(task.workflow, task.status)
  if not (alone or with_run) then
    return false
  end
  redis.call('HSET', task.key, 'linked', 1)
  redis.call('HDEL', task.key, 'waitsFor', 'behind') -- A cancel leaves them.
  if not task.workflow then
    return must_wait(task, own)
  elseif with_run then
    redis.call('HSET', task.key, 'followed', 1)
    CalledOff.reset(task.workflow, task)
    new_runs[task.workflow] = not task.status
  end
  -- A step joins the line of its own job only when it could start. Otherwise it would keep the turn from its needs.
  return with_run and must_wait(task, task.workflow) or alone
end

-- Returns whether the turn of `line` can't pass on before this waiting run has ended. Jobs form no circles, but their
-- runs can if they have different revisions.
local function holds_up(run, line, seen)
  local step = single_task(run) or hmget(key_of(run), 'parent')
  for _, outer in ipairs(step and Nesting.runs_around(step) or {}) do
    local its_line = RunLines.line_of(outer.id)
    if its_line and not seen[its_line] and redis.call('ZSCORE', its_line, outer.id) then
      seen[its_line] = true
      for _, waiting in ipairs(redis.call('ZRANGEBYSCORE', its_line, 1, '+inf')) do
        if its_line == line or holds_up(waiting, line, seen) then
          return true
        end
      end
    end
  end
end

-- Answers `judge` for a task that must wait: false, and the causes if it is skipped because it would wait in vain.
local function hold_back(task, run)
  local causes = CalledOff.causes_of(run)
  if causes then
    return false, causes
  elseif holds_up(run, RunLines.line_of(run), {}) then
    return false, { failure = task.id, why = 'two runs with oneAtATime wait for each other; start a new run' }
  end
  Queue.check_later(task.id, Queue.RECHECK_MS)
  return false
end

-- Called when a run ends. This is only a hint: waiting steps also check by themselves.
local function leave(run)
  local line = RunLines.line_of(run)
  if line and redis.call('ZSCORE', line, run) and not goes_on(run) then
    redis.call('ZREM', line, run)
    advance(line)
  end
end

-- Takes a step out of the line of its own job, because it has to wait for a run that may be behind it.
local function step_aside(task)
  local line = RunLines.line_of('task:' .. task.id)
  if redis.call('ZREM', line, 'task:' .. task.id) == 1 then
    advance(line)
  end
end

-- Called when a task ends that has waited in a line, or that takes turns by itself.
local function on_end(task)
  local workflow = hmget(task.key, 'workflow')
  if workflow and is_waiting(workflow) then
    CalledOff.on_end(task, workflow)
  end
  if task.inLineSince then
    leave('task:' .. task.id)
  end
end

-- Lets the unfinished ones of a job's last runs share the turn, because they were started under another rule.
local LAST_RUNS = 100
local function add_open_runs(job)
  for _, name in ipairs(redis.call('ZRANGE', space .. 'job:' .. job .. ':runs', -LAST_RUNS, -1)) do
    local run = string.match(name, '^workflow:(.*)') or name
    local is_open = is_whole_run(key_of(run)) and goes_on(run)
    if is_open and single_task(run) and takes_turns(run) then
      redis.call('HSET', key_of(run), 'linked', 1)
    end
    local old_line, line = RunLines.line_of(run), is_open and RunLines.wanted_line(run)
    if line and redis.call('ZSCORE', old_line, run) then
      redis.call('ZADD', line, 'NX', 0, run) -- It also keeps its place in the old line.
    elseif line and not hmget(key_of(run), 'waitsFor') and RunLines.choose_line(run) then
      redis.call('ZADD', line, 'NX', 0, run)
    end
  end
end

-- Call it when `heir` has replaced the job `old`. The runs of the heir then wait for the unfinished ones of that job.
local function inherit_runs(old, heir)
  for _, name in ipairs(redis.call('ZRANGE', space .. 'job:' .. old .. ':runs', -LAST_RUNS, -1)) do
    local run = string.match(name, '^workflow:(.*)') or name
    local line = is_whole_run(key_of(run)) and goes_on(run) and RunLines.wanted_line(run, heir)
    if line then
      redis.call('ZADD', line, 'NX', 0, run) -- It also keeps its place in the old line.
    end
  end
end

-- Call it after a job was stored, or a schedule that names it was stored or deleted.
local function follow_definition(job)
  if RunLines.store_rule(job) then
    add_open_runs(job)
  end
end

-- Call it when a separate schedule changes. It had the definition `old_spec`, and has no `spec` if it is deleted.
local function follow_schedule(id, old_spec, spec, overlap)
  local old_job, job = decoded(old_spec).job, decoded(spec).job
  if type(old_job) == 'string' then
    redis.call('SREM', RunLines.schedules_key(old_job), id)
  end
  if type(job) == 'string' and overlap ~= 'allow' then
    redis.call('SADD', RunLines.schedules_key(job), id)
    follow_definition(job)
  end
  if type(old_job) == 'string' then
    follow_definition(old_job)
  end
end

return {
  must_wait = must_wait, enter = enter, hold_back = hold_back, leave = leave, on_end = on_end, is_next = is_next,
  give_turn = give_turn, step_aside = step_aside, follow_definition = follow_definition, follow_schedule = follow_schedule,
  inherit_runs = inherit_runs,
}
