-- read_runs: returns the newest runs of jobs. Writes nothing.
-- The indexes name the runs, so the script builds their keys, and those of the jobs and their schedules.
-- Returns JSON, per job: {runs, more: `<time>:<name>` of the last run if older ones follow, trouble: why its own
--         schedule can't start runs, missed: its last time if that was missed, moved: the job's field `movedRuns`}
--         A run has `run` (its name in the index), fields like those of its hash, and `tasks`: the different
--         states of its tasks; a workflow may have `warnedTasks`: {name, warnings} of each.
--         A deleted run follows if it is the only one that is known to have ended.
local Shared = require 'stage5_ops.history.runs.scripts.shared'
local Status = require 'lib.status'

-- It returns `count` runs of each job, and begins after the run with this time (ms) and name, unless they are ''.
local count, after_time, after = tonumber(ARGV[3]), ARGV[4], ARGV[5]
-- `detail` is 'ended': only the newest run that has ended; 'open': only those that have not; 'brief';
-- or 'whole': also their parameters.
-- `projects` is as for `among`. A job's list ends before its newest run that belongs to another project.
local detail, projects = ARGV[6], ARGV[7]
local job_ids = {}
for at = 8, #ARGV do
  job_ids[at - 7] = ARGV[at]
end

-- Compares as a sorted set does. Lua's `>` depends on the locale.
local function sorts_after(name, other)
  local at = 1
  while at <= #name and string.byte(name, at) == string.byte(other, at) do
    at = at + 1
  end
  return (string.byte(name, at) or 0) > (string.byte(other, at) or 0)
end

local function first_rank(runs)
  if after == '' then
    return 0
  end
  local rank = redis.call('ZREVRANK', runs, after)
  if rank then
    return rank + 1
  end
  rank = redis.call('ZCOUNT', runs, '(' .. after_time, '+inf')
  for _, name in ipairs(redis.call('ZRANGEBYSCORE', runs, after_time, after_time)) do
    rank = rank + (sorts_after(name, after) and 1 or 0)
  end
  return rank
end

local function of_job(id)
  local job, found, listed, ended = space .. 'job:' .. id, {}, {}, false
  local first = first_rank(job .. ':runs')
  local names = redis.call('ZREVRANGE', job .. ':runs', first, first + count)
  for i, name in ipairs(names) do
    if not Shared.is_visible(projects, name) and redis.call('EXISTS', space .. name) == 1 then
      names = { unpack(names, 1, i - 1) }
      break
    end
  end
  local last = names[count + 1] and names[count]
  local more = last and string.format('%.0f:', tonumber(redis.call('ZSCORE', job .. ':runs', last))) .. last or ''
  for i = 1, math.min(#names, count) do
    local run = Shared.read_run(names[i], detail)
    listed[names[i]] = run
    ended = ended or run and not run.open
    if run and (detail ~= 'ended' or ended) and (detail ~= 'open' or run.open) then
      found[#found + 1] = run
    end
    if ended and detail == 'ended' then
      break
    end
  end
  if not ended and after == '' and #names < count then
    local name, status, finished = hmget(job, 'purgedRun', 'purgedStatus', 'purgedFinishedAt')
    -- A retry can have brought that run back from the archive.
    if name and Status.index[status] and not listed[name] and Shared.among(projects, hmget(job, 'purgedProject')) then
      found[#found + 1] = { run = name, deleted = true, finishedAt = finished, tasks = { { status, '', true, false } },
        warnings = hmget(job, 'purgedWarnings') or nil }
    end
  end
  local trouble, missed = Shared.schedule_state(id)
  return { runs = found, more = more, trouble = trouble, missed = missed or '',
    moved = hmget(job, 'movedRuns') or '{}' }
end

local answers = {}
for n, id in ipairs(job_ids) do
  answers[n] = of_job(id)
end
return cjson.encode(answers)
