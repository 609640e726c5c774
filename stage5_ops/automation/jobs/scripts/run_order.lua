-- `oneAtATime`: the unfinished runs of such a job are in job:<id>:line. The run that has the turn has the score 0, and
-- the others wait by their numbers. Their steps have the name of that run in `behind`, and `judge` holds them back.
-- A run is named by the id of its workflow, or by `task:<id>` if its job has a single task.
local CalledOff = require 'stage5_ops.automation.jobs.scripts.called_off'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local NewerRuns = require 'stage5_ops.automation.jobs.scripts.newer_runs'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

local function line_of(job)
  return space .. 'job:' .. job .. ':line'
end

local function single_task(run)
  return string.match(run, '^task:(.*)')
end

local function key_of(run)
  return space .. (single_task(run) and run or 'workflow:' .. run)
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
  redis.call('ZADD', line_of(hmget(key_of(run), 'job')), 0, run)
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
  local each, spec, had_turn, decisions = hmget(key_of(run), 'each', 'spec', 'firstTurnAt', 'decisions')
  local has_choices = (each or '') ~= '' or string.find(spec or '', '"job"', 1, true)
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

-- Returns whether a run is the first of its line, and is about to get the turn.
local function is_next(run)
  local first, score = unpack(redis.call('ZRANGE', line_of(hmget(key_of(run), 'job') or ''), 0, 0, 'WITHSCORES'))
  return first == run and tonumber(score) > 0 and not CalledOff.causes_of(run)
end

-- Passes the turn on if its run has ended, and returns the first run of the line.
local function advance(job)
  while true do
    local run = unpack(redis.call('ZRANGE', line_of(job), 0, 0))
    if not run or hmget(key_of(run), 'job') == job and goes_on(run) then
      if run and is_next(run) then
        offer_turn(run)
      end
      return run
    end
    redis.call('ZREM', line_of(job), run)
  end
end

local function is_waiting(run)
  local job = hmget(key_of(run), 'job')
  return job and tonumber(redis.call('ZSCORE', line_of(job), run) or 0) > 0
end

-- Puts the run of a PENDING task in line, unless it is there or takes no turns. Returns whether the task has to wait.
local function must_wait(task, run)
  local job, number, since = hmget(key_of(run or ''), 'job', 'jobNumber', 'inLineSince')
  if job and since then
    redis.call('ZADD', line_of(job), 'NX', number or 1, run)
  end
  redis.call('HSETNX', task.key, 'behind', '') -- It stays empty if the run waits only for a task-manager.
  local first = job and since and advance(job)
  if not (first and is_waiting(run)) then
    redis.call('HDEL', task.key, 'behind')
    return false
  end
  if first ~= run then
    local its_number = hmget(key_of(first), 'jobNumber')
    redis.call('HSET', task.key, 'behind', its_number and job .. '#' .. its_number or first)
  end
  redis.call('HSET', task.key, 'waitsFor', '')
  return true
end

-- Returns whether a run takes turns, and marks it then. A run that has been in line always returns to it, so that
-- deleting the job ends no order.
local function takes_turns(run)
  local job, since = hmget(key_of(run), 'job', 'inLineSince')
  return (since or job and hmget(space .. 'job:' .. job, 'oneAtATime'))
    and redis.call('HSETNX', key_of(run), 'inLineSince', Time.stamp)
end

-- Returns whether a task is a whole run of its job. Of a step with `forEach`, the items are.
local function is_whole_run(task)
  local job, workflow, plan = hmget(task, 'job', 'workflow', 'step')
  return not workflow or hmget(key_of(workflow), 'job') ~= job and not string.find(plan or '', '^{"kind"')
end

-- Called with each new or retried task of a job. Returns whether it has to wait for `judge`.
local function enter(task)
  local own = 'task:' .. task.id
  local alone = is_whole_run(task.key) and takes_turns(own)
  local with_run = task.workflow and not task.itemOf and takes_turns(task.workflow)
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

-- Returns whether the turn of `job` can't pass on before this waiting run has ended. Jobs form no circles, but their
-- runs can if they have different revisions.
local function holds_up(run, job, seen)
  local step = single_task(run) or hmget(key_of(run), 'parent')
  for _, outer in ipairs(step and Nesting.runs_around(step) or {}) do
    local its_job = hmget(outer.key, 'job')
    if its_job and not seen[its_job] and redis.call('ZSCORE', line_of(its_job), outer.id) then
      seen[its_job] = true
      for _, waiting in ipairs(redis.call('ZRANGEBYSCORE', line_of(its_job), 1, '+inf')) do
        if its_job == job or holds_up(waiting, job, seen) then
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
  elseif holds_up(run, hmget(key_of(run), 'job'), {}) then
    return false, { failure = task.id, why = 'two runs with oneAtATime wait for each other; start a new run' }
  end
  Queue.check_later(task.id, Queue.RECHECK_MS)
  return false
end

-- Called when a run ends. This is only a hint: waiting steps also check by themselves.
local function leave(run)
  local job = hmget(key_of(run), 'job')
  if job and redis.call('ZSCORE', line_of(job), run) and not goes_on(run) then
    redis.call('ZREM', line_of(job), run)
    advance(job)
  end
end

-- Takes a step out of the line of its own job, because it has to wait for a run that may be behind it.
local function step_aside(task)
  local job = hmget(task.key, 'job')
  if redis.call('ZREM', line_of(job), 'task:' .. task.id) == 1 then
    advance(job)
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

-- Called when a job is stored. If it gets the field now, the unfinished ones of its last runs share the turn.
local LAST_RUNS = 100
local function on_put_job(job, one_at_a_time)
  local key = space .. 'job:' .. job
  if not one_at_a_time then
    redis.call('HDEL', key, 'oneAtATime')
  elseif redis.call('HSETNX', key, 'oneAtATime', 1) == 1 then
    for _, name in ipairs(redis.call('ZRANGE', key .. ':runs', -LAST_RUNS, -1)) do
      local run = string.match(name, '^workflow:(.*)') or name
      local is_open = is_whole_run(key_of(run)) and goes_on(run)
      if is_open and single_task(run) and takes_turns(run) then
        redis.call('HSET', key_of(run), 'linked', 1)
      end
      if is_open and not hmget(key_of(run), 'waitsFor') then
        redis.call('ZADD', line_of(job), 'NX', 0, run)
      end
    end
  end
end

return {
  must_wait = must_wait, enter = enter, hold_back = hold_back, leave = leave, on_end = on_end, on_put_job = on_put_job,
  is_next = is_next, give_turn = give_turn, step_aside = step_aside,
}
