-- Enforces a job's field `once`: of its runs with the same values in those parameters, at most one is in progress or has
-- succeeded. Each script that creates or retries a run asks here. A run's `name` is its key without the namespace.
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local People = require 'stage5_ops.base.store.scripts.people'
local Restores = require 'stage5_ops.automation.open_work.scripts.restores'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'

local ONLY_ONCE = ', and the job %s does its work only once'

local function title_of(job, record)
  return (record.number or 0) > 0 and string.format('%s#%d', job, record.number) or string.match(record.run, ':(.*)')
end

-- Returns why a run with these parameters (JSON) must not start; nil if it may, or if its job has no `once`.
-- The `state` is 'done', 'running', 'closed', 'unknown' or 'forgotten'. `own` is the name of the run, if that exists.
-- `asked_at` is when this start was first asked for, unless that is now. Writes nothing.
local function obstacle(job, params, own, asked_at)
  local names, forgotten_until = hmget(space .. 'work:' .. job, 'once', 'forgottenUntil')
  if not names then
    return nil
  end
  local work = WorkIds.id_of({ id = job, kind = 'job' }, params)
  local known = OpenWork.state(job, work, own and { run = own, createdAt = '' }, 'job')
  local found = { job = job, work = work }
  for _, state in ipairs({ 'done', 'running' }) do
    local other = known[state]
    if other and other.run ~= own then
      found.state = state
      found.run = other.run
      found.title = title_of(job, other)
      return found
    end
  end
  if known.done or known.running then
    return nil
  elseif known.closed then
    found.state = 'closed'
    found.note = known.closed.note
  elseif known.open and known.open.reason == 'unknown' then
    found.state = 'unknown'
  elseif asked_at and asked_at <= Restores.restored_at() then
    -- It is from a restored backup, so the old system may have started it too.
    found.state = 'unknown'
    found.is_unlisted = not known.open
  elseif not known.open and forgotten_until and (WorkRecords.day_in(names, params) or '9999') <= forgotten_until then
    found.state = 'forgotten'
  end
  return found.state and found or nil
end

-- Returns an obstacle as a list of one phrase in JSON. common/features/stage5/jobs/once.py reads its values.
local function reason(found)
  local english = ({
    done = { found.title, ' has done this work already' },
    running = { found.title, ' is doing this work' },
    closed = { 'this work was closed with the note "', found.note, '"' },
    unknown = { 'the old server may have done this work after the backup' },
    forgotten = { 'this day is older than the records of its work' },
  })[found.state]
  local text = table.concat(english) .. string.format(ONLY_ONCE, found.job)
  local id = ({ done = 'once.done', running = 'once.running', closed = 'once.closed', unknown = 'once.unknown',
    forgotten = 'once.forgotten' })[found.state]
  return cjson.encode({ { text, id, found.job, found.work, found.run or '', found.title or '', found.note or '' } })
end

local function permit_key(job, work)
  return space .. 'work:' .. job .. ':again:' .. work
end

local function caller()
  return People.identity(by) or by
end

-- Lets the caller's next start of this work pass.
local function allow_again(job, work, seconds)
  redis.call('SET', permit_key(job, work), caller(), 'EX', seconds)
end

-- Returns whether a person has chosen to run this work nevertheless, and uses up that choice.
local function is_chosen(found, in_repair)
  if in_repair then
    return found.state == 'unknown' or found.state == 'forgotten'
  end
  local key = permit_key(found.job, found.work)
  return redis.call('GET', key) == caller() and redis.call('DEL', key) == 1
end

-- Lets a person's run do the work of the `new` one, which a schedule has caused. If it fails, that day is open.
local function stand_in(name, new)
  local ended = decoded(new.follows and hmget(space .. 'after:ends', new.follows))
  local schedule = string.match(new.jobStartedBy or '', '^schedule:(.+)') or ended.standsInFor
  if schedule and not (WorkIds.origin_of(name).schedule or WorkIds.stands_in_for(name)) then
    local _, time = WorkIds.schedule_and_time('run:' .. new.id)
    local planned = time or ended.planned
    redis.call('HSET', space .. name, 'standsInFor', schedule, unpack(planned and { 'plannedAt', planned } or {}))
  end
end

-- Returns the answer for a new task or workflow that must not be created, else nil. A step is checked when it starts.
local function admit(new)
  local found = new.jobParams and not (new.workflow or new.machine) and obstacle(new.job, new.jobParams)
  if not found then
    return nil
  elseif not (new.fired_for and not new.repair) and is_chosen(found, new.repair) then
    table.insert(new.flat, 'again')
    table.insert(new.flat, by)
    return nil
  elseif found.state == 'running' and not new.parent then
    stand_in(found.run, new)
  end
  return { 'CONFLICT', new.id, reason(found) }
end

-- Returns the names of the runs of jobs that a retry of these tasks continues.
local function retried_runs(ids)
  local names, seen = {}, {}
  for _, id in ipairs(ids) do
    local job, workflow, is_resolved_again = hmget(space .. 'task:' .. id, 'job', 'workflow', 'step')
    if workflow and seen[workflow] == nil then
      local outer_job, machine = hmget(space .. 'workflow:' .. workflow, 'job', 'machine')
      seen[workflow] = outer_job
      names[#names + 1] = outer_job and not machine and 'workflow:' .. workflow or nil
    end
    if job and not is_resolved_again and not (workflow and seen[workflow] == job) then
      names[#names + 1] = 'task:' .. id
    end
  end
  return names
end

-- Returns the answer if a retry is refused, else nil. retry.lua describes a `plan` and a `call`.
local function admit_retry(plan, call)
  for _, name in ipairs(retried_runs(plan.ids)) do
    local job, params, created, retried = hmget(space .. name, 'job', 'jobParams', 'createdAt', 'workSince')
    local found = params and obstacle(job, params, name, retried or created)
    if found and is_chosen(found, call.repair) then
      redis.call('HSET', space .. name, 'again', by)
    elseif found then
      local is_bulk = call.bound or not call.together and #call.named > 1
      return is_bulk and 'CONFLICT' or { 'CONFLICT', reason(found) }
    end
  end
end

return { obstacle = obstacle, reason = reason, allow_again = allow_again, admit = admit, admit_retry = admit_retry }
