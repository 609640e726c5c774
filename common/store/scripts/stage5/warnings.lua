-- The warnings of runs (common/domain/stage5/run_warnings.py).

-- Marks the job of a task or workflow. From then on, its successes leave notes, which end a row of warnings.
local function mark_job_of(run)
  local job = fields(run, 'job')[1]
  if job and redis.call('EXISTS', space .. 'job:' .. job) == 1 then
    redis.call('HSET', space .. 'job:' .. job, 'hadWarnings', 1)
  end
end

-- Appends lines to the warnings of a task, unless it has them. Returns whether they were new.
local function add_warnings(task, lines)
  local known = lines ~= '' and (fields(task, 'warnings')[1] or '')
  if not known or string.find(known, lines, 1, true) then
    return false
  end
  redis.call('HSET', task, 'warnings', known .. lines)
  mark_job_of(task)
  local workflow = fields(task, 'workflow')[1]
  if workflow and redis.call('EXISTS', space .. 'workflow:' .. workflow) == 1 then
    redis.call('HSET', space .. 'workflow:' .. workflow, 'hadWarnings', 1)
    mark_job_of(space .. 'workflow:' .. workflow)
  end
  return true
end

-- Called when a command has started on this agent, and will start again because the agent was lost or stopped.
local function on_restart(task, agent)
  add_warnings(task, '{"kind":"restarted","agent":' .. cjson.encode(agent) .. '}\n')
end

-- Returns whether the success in this note has warnings, or may end a row of runs of its job that had some.
-- The job's field `warned` can't tell, because the notes before this one may be unread.
local function concerns_warnings(note)
  if note.workflow then
    return note.warnings or fields(space .. 'workflow:' .. note.workflow, 'warnings')[1]
  end
  return note.warnings or note.job and fields(space .. 'job:' .. note.job, 'hadWarnings')[1]
end

-- Keeps the warnings of a task that is being deleted, for `remember`. `first`: no task of its run came before it.
local function remember_warnings(owner, task, first)
  local status, own, workflow = unpack(fields(task, 'status', 'warnings', 'workflow'), 1, 3)
  if first then
    redis.call('HDEL', owner, 'purgedWarnings')
  end
  local lines = workflow and fields(space .. 'workflow:' .. workflow, 'warnings')[1] or status == 'SUCCESS' and own
  if lines then
    redis.call('HSETNX', owner, 'purgedWarnings', lines)
  end
end
