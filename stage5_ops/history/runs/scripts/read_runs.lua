-- read_runs: returns the newest runs of jobs. Writes nothing.
-- The indexes name the runs, so the script builds their keys, and those of the jobs and their schedules.
-- ARGV    3 how many runs of each job  4 and 5 the time (ms) and name of the run after which to begin, or ''
--         6 what to return: 'ended': only the newest run that has ended; 'brief'; 'whole': also their parameters
--         then the ids of the jobs
-- Returns JSON, per job: {runs, more: `<time>:<name>` of the last run if older ones follow, trouble: why its own
--         schedule can't start runs, moved: the job's field `movedRuns`}
--         A run has `run` (its name in the index), fields like those of its hash, and `tasks`: the different
--         states of its tasks; a workflow may have `warnedTasks`: {name, warnings} of each.
--         A deleted run follows if it is the only one that is known to have ended.
local count, after_time, after, detail = tonumber(ARGV[3]), ARGV[4], ARGV[5], ARGV[6]

local function add_task(run, key, seen, member)
  local status, attempt, cause, started, finished, reason, code, warnings, approval = unpack(fields(key,
    'status', 'attempt', 'cause', 'startedAt', 'finishedAt', 'reason', 'exitCode', 'warnings', 'approval'), 1, 9)
  if not (status and index[status]) then
    return
  end
  if member and warnings and status == 'SUCCESS' then
    run.warnedTasks = run.warnedTasks or {}
    table.insert(run.warnedTasks, { member, warnings })
  end
  if approval and status == 'PENDING' and string.find(approval, '"state":"waiting"', 1, true) then
    run.waitsForApproval = true
  end
  local how, begun = string.match(cause or '', '^%a*'), attempt ~= '0' or (started or '') ~= ''
  local state = status .. how .. tostring(begun)
  if not seen[state] then
    seen[state] = true
    run.tasks[#run.tasks + 1] = { status, how, begun }
  end
  if started and started ~= '' and (not run.startedAt or started < run.startedAt) then
    run.startedAt = started
  end
  if not final[status] then
    run.open = true
  elseif finished and finished > (run.finishedAt or '') then
    run.finishedAt = finished
  end
  if not run.failed and (status == 'FAILED' or key == space .. run.run) then
    run.reason, run.exitCode, run.failed = reason or nil, code or nil, status == 'FAILED'
  end
end

local function read(name)
  local key, run = space .. name, { run = name, tasks = {} }
  local created, warned, late, warnings, number =
    unpack(fields(key, 'createdAt', 'hadWarnings', 'late', 'warnings', 'jobNumber'), 1, 5)
  local workflow, seen = string.match(name, '^workflow:(.*)'), {}
  if workflow then
    -- A step stands for its items, except for their warnings.
    for member in string.gmatch(warned and fields(key, 'tasks')[1] or step_names(key), '%S+') do
      add_task(run, space .. 'task:' .. workflow .. '.' .. member, seen, member)
    end
  else
    add_task(run, key, seen)
  end
  run.createdAt, run.late, run.warnings, run.jobNumber = created or nil, late or nil, warnings or nil, number or nil
  if detail == 'whole' then
    run.jobRevision, run.jobParams, run.jobStartedBy =
      unpack(fields(key, 'jobRevision', 'jobParams', 'jobStartedBy'), 1, 3)
  end
  return run.tasks[1] and run
end

local function first_rank(runs)
  if after == '' then
    return 0
  end
  local rank = redis.call('ZREVRANK', runs, after)
  return rank and rank + 1 or redis.call('ZCOUNT', runs, '(' .. after_time, '+inf')
end

local function of_job(id)
  local job, found, ended = space .. 'job:' .. id, {}, false
  local first = first_rank(job .. ':runs')
  local names = redis.call('ZREVRANGE', job .. ':runs', first, first + count)
  local last = names[count + 1] and names[count]
  local more = last and string.format('%.0f:', tonumber(redis.call('ZSCORE', job .. ':runs', last))) .. last or ''
  for i = 1, math.min(#names, count) do
    local run = read(names[i])
    ended = ended or run and not run.open
    if run and (detail ~= 'ended' or ended) then
      found[#found + 1] = run
    end
    if ended and detail == 'ended' then
      break
    end
  end
  if not ended and after == '' and #names < count then
    local name, status, finished = unpack(fields(job, 'purgedRun', 'purgedStatus', 'purgedFinishedAt'), 1, 3)
    if name and index[status] then
      found[#found + 1] = { run = name, deleted = true, finishedAt = finished, tasks = { { status, '', true } },
        warnings = fields(job, 'purgedWarnings')[1] or nil }
    end
  end
  return { runs = found, more = more, trouble = fields(space .. 'schedule:' .. id, 'trouble')[1] or '',
    moved = fields(job, 'movedRuns')[1] or '{}' }
end

local answers = {}
for i = 7, #ARGV do
  answers[#answers + 1] = of_job(ARGV[i])
end
return cjson.encode(answers)
