-- `oneAtATime`: the unfinished runs of such a job are in job:<id>:line. The run that has the turn has the score 0, and
-- the others wait by their numbers. Their steps have the name of that run in `behind`, and `judge` holds them back.
local Ends = require 'stage5.ends'
local Groups = require 'stage5.groups'
local Nesting = require 'stage5.nesting'
local NewerRuns = require 'stage5.newer_runs'
local Queue = require 'lib.queue'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

local function line_of(job)
  return space .. 'job:' .. job .. ':line'
end

local function step_names(run)
  return string.gmatch(Workflows.step_names(space .. 'workflow:' .. run), '%S+')
end

-- Returns whether any work of a run is left. A step that fails for a reason of its own can end before its work does.
local function goes_on(run)
  if not Ends.workflow_end(run) then
    return true
  end
  for name in step_names(run) do
    local child, items = hmget(space .. 'task:' .. run .. '.' .. name, 'child', 'itemsMade')
    if items and Groups.group_is_open(run .. '.' .. name) or child and goes_on(child) then
      return true
    end
  end
end

local function give_turn(line, run)
  redis.call('ZADD', line, 0, run)
  for name in step_names(run) do
    local id = run .. '.' .. name
    local task = space .. 'task:' .. id
    if hmget(task, 'status') == 'PENDING' and redis.call('HDEL', task, 'behind') == 1 then
      NewerRuns.on_retry({ id = id, key = task, workflow = run }) -- A retry may have waited for a newer run.
      redis.call('ZADD', space .. 'queue:delayed', Time.now_text, id)
      Queue.ring('bell:needs')
    end
  end
end

-- Passes the turn on if its run has ended, and returns the run that has it now.
local function advance(line)
  while true do
    local run, score = unpack(redis.call('ZRANGE', line, 0, 0, 'WITHSCORES'))
    if not run or goes_on(run) then
      if run and tonumber(score) > 0 then
        give_turn(line, run)
      end
      return run
    end
    redis.call('ZREM', line, run)
  end
end

-- Puts the run of a PENDING step in line, unless it is there. Returns whether the step has to wait.
local function must_wait(task)
  local job, number = hmget(space .. 'workflow:' .. task.workflow, 'job', 'jobNumber')
  local line = job and line_of(job)
  if line then
    redis.call('ZADD', line, 'NX', number or 1, task.workflow)
  end
  local first = line and advance(line)
  if not first or tonumber(redis.call('ZSCORE', line, task.workflow) or 0) == 0 then
    redis.call('HDEL', task.key, 'behind')
    return false
  end
  local its_number = hmget(space .. 'workflow:' .. first, 'jobNumber')
  redis.call('HSET', task.key, 'behind', its_number and job .. '#' .. its_number or first, 'waitsFor', '')
  return true
end

-- Called with each new or retried step of a job's run. Returns whether it has to wait. A run that has been in line
-- always returns to it, so that deleting the job ends no order.
local function enter(task)
  local run = space .. 'workflow:' .. task.workflow
  local job, since = hmget(run, 'job', 'inLineSince')
  if task.itemOf or not (since or job and hmget(space .. 'job:' .. job, 'oneAtATime')) then
    return false
  end
  redis.call('HSETNX', run, 'inLineSince', Time.stamp)
  redis.call('HSET', task.key, 'linked', 1, 'followed', 1)
  redis.call('HDEL', task.key, 'waitsFor', 'behind') -- A cancel leaves them.
  return must_wait(task)
end

-- Returns whether the turn of `job` can't pass on before this waiting run has ended. Jobs form no circles, but their
-- runs can if they have different revisions.
local function holds_up(run, job, seen)
  local step = hmget(space .. 'workflow:' .. run, 'parent')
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

-- Answers `judge` for a step that must wait: false, and the causes if it is skipped because it would wait for ever.
local function hold_back(task)
  if holds_up(task.workflow, hmget(space .. 'workflow:' .. task.workflow, 'job'), {}) then
    return false, { failure = task.id, why = 'two runs with oneAtATime wait for each other; start a new run' }
  end
  Queue.check_later(task.id, Queue.LOOK_AGAIN)
  return false
end

-- Called when a run ends. This is only a hint: waiting steps also look by themselves.
local function leave(run)
  local job = hmget(space .. 'workflow:' .. run, 'job')
  if job and redis.call('ZSCORE', line_of(job), run) and not goes_on(run) then
    redis.call('ZREM', line_of(job), run)
    advance(line_of(job))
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
      local run = string.match(name, '^workflow:(.*)')
      if run and not Ends.workflow_end(run) then
        redis.call('ZADD', line_of(job), 'NX', 0, run)
      end
    end
  end
end

return { must_wait = must_wait, enter = enter, hold_back = hold_back, leave = leave, on_put_job = on_put_job }
