-- Included after the prelude in scripts that create tasks: submit, fire, workflow.
-- KEYS    8 tasks:all  9 queue:pending  10 bell:pending  11 queue:delayed  12 tasks:expiring
-- Defines create, stale_job

-- Returns those fields of a request that decide when the task can start. The fields are ARGV[from] to ARGV[to].
local TURN = { startAt = true, delay = true, startBy = true, startWithin = true, priority = true, needs = true,
  lateAfter = true, workflow = true, unapproved = true }
local function turn_of(from, to)
  local asked = {}
  for i = from, to, 2 do
    if TURN[ARGV[i]] then
      asked[ARGV[i]] = ARGV[i + 1]
    end
  end
  return asked
end

-- fire.lua sets `scheduled.at` to the nominal time (ms) of the run that it creates.
local scheduled = {}

-- Stores when a task or workflow with `lateAfter` becomes late, for stage5_ops/late_runs. `name` is its key without the
-- namespace. Without a time to start at (ms), it is due `delay` seconds after its nominal time or its creation.
local function watch_lateness(name, late_after, start_at, delay)
  local at = (start_at or (scheduled.at or now) + math.floor((delay or 0) * 1000)) + math.ceil(late_after * 1000)
  redis.call('HSET', space .. name, 'lateAt', iso(at))
  redis.call('ZADD', space .. 'late:watched', at, name)
end

-- Stores when the task is due, its start deadline and when it is late, if the request has them.
-- Returns the due time as ISO 8601 text, or a false value if the task can start now.
local function set_times(task, id, asked)
  local due = asked.startAt and instant(asked.startAt) or asked.delay and now + math.floor(asked.delay * 1000)
  due = due and due > now and iso(due)
  if due then
    redis.call('HSET', task, 'dueAt', due)
  end
  if asked.startBy or asked.startWithin then
    set_deadline(KEYS[12], task, id)
  end
  if asked.lateAfter then
    watch_lateness('task:' .. id, asked.lateAfter, asked.startAt and instant(asked.startAt), asked.delay)
  end
  return due
end

-- Returns whether the fields from ARGV[from] on are those of a job's run, and the job was changed or deleted since the
-- caller read it. The fields of a run begin with: job, its id, jobRevision, its number.
local function stale_job(from)
  return ARGV[from] == 'job' and fields(space .. 'job:' .. ARGV[from + 1], 'revision')[1] ~= ARGV[from + 3]
end

-- Adds a task to the runs of its job, unless its whole workflow is that run.
local function index_run(job, id, workflow)
  if not (workflow and fields(space .. 'workflow:' .. workflow, 'job')[1] == job) then
    redis.call('ZADD', space .. 'job:' .. job .. ':runs', now_text, 'task:' .. id)
  end
end

-- Records who has written the schedule of a run that needs an approval, or has asked it for runs. They can't approve it.
local function note_schedulers(task)
  local started_by, text, job = unpack(fields(task, 'jobStartedBy', 'approval', 'job'), 1, 3)
  local schedule = string.match(started_by, '^schedule:(.+)$')
  local found = schedule and fields(space .. 'schedule:' .. schedule, 'ownedByJob', 'writtenBy', 'updatedBy', 'askedBy')
  local people = decoded(found and found[4])
  -- The job's own schedule is a part of what admins have written. That of another job, which names this one, is not.
  if found and not (found[1] and schedule == job) then
    people[#people + 1] = found[1] and fields(space .. 'job:' .. schedule, 'updatedBy')[1] or found[2] or found[3] or nil
  end
  if people[1] then
    local approval = decoded(text)
    approval.scheduledBy = people
    redis.call('HSET', task, 'approval', cjson.encode(approval))
  end
end

local created = entry('submit', '', 'PENDING', '0', '')

-- Creates a PENDING task. It is ready, or waits until it is due, the tasks that it needs have ended, or it is approved.
-- Its fields are ARGV[from] to ARGV[to]: field, value, ...
local function create(task, history, id, digest, request_id, from, to)
  redis.call('HSET', task, 'taskId', id, 'status', 'PENDING', 'attempt', '0', 'digest', digest,
    'requestId', request_id, 'createdAt', stamp, 'updatedAt', stamp, unpack(ARGV, from, to))
  redis.call('RPUSH', history, created)
  redis.call('ZADD', index.PENDING, now_text, id)
  redis.call('ZADD', KEYS[8], now_text, id)
  local asked = turn_of(from, to)
  if ARGV[from] == 'job' then
    index_run(ARGV[from + 1], id, asked.workflow)
  end
  local due = set_times(task, id, asked)
  if asked.unapproved then
    note_schedulers(task)
  end
  if asked.needs then
    wait_for_needs(KEYS[11], task, id, asked.needs, asked.workflow)
  elseif asked.unapproved then
    wait_for_approval(id, task)
  else
    wait_in_turn(KEYS[11], KEYS[9], KEYS[10], id, due, asked.priority)
  end
end
