-- Finds the times that a schedule has passed without a run, whatever the cause. It compares the schedule with its
-- `account`, which is its state when this was last done. A task-manager lists the work of each gap that is not done
-- (stage5_ops/automation/gaps). Times are seconds since 1970.
--
-- An account has the time up to which it has `passed`, the `next` one, those that are `waiting`, whether it is `paused`,
-- and the `revision` and `jobRevision` of its basis. The field `accountBasis` has the definitions that decide the days.
-- For the history checker, it also has `since` when those days are unchanged.
local Agents = require 'lib.agents'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local Time = require 'lib.time'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local MOST_GAPS = 1000
local now = math.floor(Time.now / 1000)

local function gaps_key(job)
  return space .. 'work:' .. job .. ':gaps'
end

-- Reads times like 2027-03-28T01:00:00Z and 20270328T010000Z. Returns nil for ''.
local function seconds_of(text)
  local digits = string.gsub(text or '', '%D', '')
  local ms = Time.instant((string.gsub(digits, '^(....)(..)(..)(..)(..)(..).*', '%1-%2-%3T%4:%5:%6.000Z')))
  return ms and ms / 1000
end

-- Returns the part of a basis that comes from the job.
local function job_basis(owner)
  local spec = owner.kind == 'job' and decoded(hmget(space .. 'job:' .. owner.id, 'spec')) or {}
  local dates = {}
  for name, parameter in pairs(type(spec.params) == 'table' and spec.params or {}) do
    if parameter.type == 'date' or parameter.of == 'date' then
      dates[name] = { type = 'date', default = parameter.default }
    end
  end
  return { owner = owner, zone = spec.timezone, dates = dates, stepDay = WorkRules.read(owner).stepDay }
end

local function basis_of(id)
  local json = hmget(space .. 'schedule:' .. id, 'spec')
  local spec = decoded(json)
  local has_job = type(spec.job) == 'string'
  local basis = job_basis(has_job and { id = spec.job, kind = 'job' } or { id = id, kind = 'schedule' })
  -- Lua would round the numbers in its parameters, so they stay text. A task can be large, and decides no day.
  basis.schedule = has_job and json or LeftOut.timetable_of(json)
  basis.catchesUp = spec.catchUp ~= 'none'
  return basis
end

-- Returns a text that is equal for bases with the same days.
local function days_text(basis)
  local params = decoded(basis.schedule).params or ''
  return cjson.encode({ LeftOut.timetable_of(basis.schedule), params, basis.zone or '', basis.dates, basis.stepDay })
end

local function job_revision(job)
  return job and hmget(space .. 'job:' .. job, 'revision') or nil
end

local function has_run(id, time)
  local run = id .. '.' .. string.gsub(time, '%*$', '')
  return redis.call('EXISTS', space .. 'task:' .. run, space .. 'workflow:' .. run) > 0
end

-- Returns those of these times (as in fire.lua) that neither wait nor have a run.
local function vanished(id, times, waiting)
  local waits, found = {}, {}
  for time in string.gmatch(waiting, '[%dT]+Z') do
    waits[time] = true
  end
  for time, how in string.gmatch(times, '([%dT]+Z)(%S*)') do
    -- Nobody owes what a person has asked for. But the system of a backup may have done it.
    if not waits[time] and (how == '' or Agents.on_hold()) and not has_run(id, time .. how) then
      found[#found + 1] = seconds_of(time)
    end
  end
  return found
end

-- Returns whether the times of a gap are owed, and corrects its start and reason. `catchUp` decides about late ones.
local function is_owed(gap)
  local owner = gap.basis.owner
  local rules = WorkRules.read(owner)
  local is_late = gap.reason == 'missed' or gap.isLate
  if gap.reason == 'schedule-paused' and not gap.isExact then
    gap.first = math.max(gap.first, seconds_of(hmget(space .. 'work:' .. owner.id, 'daysSince')) or 0)
  end
  gap.reason = Agents.on_hold() and 'unknown' or gap.reason
  local is_not_due = is_late and not gap.basis.catchesUp and not (gap.reason == 'unknown' and rules.once)
  if rules.repair ~= 'all' or is_not_due or gap.first > gap.last then
    return false
  end
  -- A time stops waiting if the clock goes back to before it.
  return not gap.isExact or gap.first <= now and not LeftOut.is_left_by_pause(owner.id, gap.schedule, gap.first)
end

-- Returns the account of a schedule as it is now, the stored one, and when it was last written; nothing if it is gone.
local function read_accounts(id)
  local revision, last, following, waiting, paused, updated, stored =
    hmget(space .. 'schedule:' .. id, 'revision', 'last', 'next', 'waiting', 'paused', 'updatedAt', 'account')
  if not (revision and last) then
    return nil
  end
  local old = decoded(stored)
  local new = { revision = revision, waiting = waiting or '', job = old.job, jobRevision = job_revision(old.job) }
  -- A pause with an end moves `last` to that end.
  new.paused = paused == 'true' or paused ~= 'false' and seconds_of(last) > now
  new.passed = new.paused and now or seconds_of(last)
  new.next = not new.paused and seconds_of(following) or nil
  return new, old, seconds_of(updated) or now
end

-- Returns the gaps of a schedule since its account, its new account, and its new basis if that differs. Writes nothing.
-- `due` are the times that have just been handled (as in fire.lua). They end the period that has passed.
local function find(id, due, is_removed)
  local new, old, written_at = read_accounts(id)
  if not new then
    return {}
  end
  local is_rewritten = is_removed or new.revision ~= old.revision
  local new_basis = not is_removed and (is_rewritten or new.jobRevision ~= old.jobRevision) and basis_of(id) or nil
  if new_basis then
    new.job = new_basis.owner.kind == 'job' and new_basis.owner.id or nil
    new.jobRevision = job_revision(new.job)
  end
  new.since = old.since or now
  if not old.passed then
    -- An earlier release keeps no account. If it has paused the schedule, nothing has run since it last wrote it.
    local gap = { schedule = id, first = written_at + 1, last = now, reason = 'schedule-paused', basis = new_basis }
    return { new.paused and new_basis and is_owed(gap) and gap or nil }, new, new_basis
  end

  local gaps, stored_basis = {}, nil
  local function old_basis()
    stored_basis = stored_basis or decoded(hmget(space .. 'schedule:' .. id, 'accountBasis'))
    return stored_basis
  end
  local function add(gap)
    if gap.first <= gap.last then
      gap.schedule = id
      gap.basis = gap.basis or old_basis()
      gaps[#gaps + 1] = is_owed(gap) and gap or nil
    end
  end

  local first, paused = old.next or old.passed + 1, old.paused
  local reason = is_rewritten and 'schedule-changed' or 'missed'
  for _, time in ipairs(vanished(id, old.waiting .. ' ' .. (due or ''), is_removed and '' or new.waiting)) do
    add({ first = time, last = time, isExact = true, reason = new.paused and 'schedule-paused' or reason })
  end
  if is_removed or new_basis then
    -- An earlier release may have written the schedule long ago.
    local at = is_removed and now or math.min(new.passed, is_rewritten and math.max(old.passed, written_at) or new.passed)
    add({ first = first, last = at, reason = paused and 'schedule-paused' or reason, isLate = not paused })
    if new_basis and old.job == new.job and days_text(old_basis()) ~= days_text(new_basis) then
      new.since = now
      add({ first = at, last = at, reason = 'schedule-changed', basis = new_basis, before = old_basis() })
      for time in string.gmatch(new.waiting .. ' ', '(%S+Z) ') do
        -- It starts with the new basis, and may then do another day.
        add({ first = seconds_of(time), last = seconds_of(time), reason = 'schedule-changed', after = new_basis })
      end
      -- The same holds for the times that no scheduler has handled yet.
      add({ first = new.next or math.huge, last = now, reason = 'schedule-changed', isLate = true, after = new_basis })
    end
    if new_basis and (old.job ~= new.job or not old_basis().catchesUp) then
      new.since = now
    end
    first, paused = at + 1, new.paused
  end
  local first_due = seconds_of(string.match((due or '') .. ' ', '(%S+Z) '))
  local last = first_due and first_due - 1 or new.passed
  if not is_removed then
    add({ first = first, last = last, reason = paused and 'schedule-paused' or 'missed', basis = new_basis })
  end
  return gaps, new, new_basis
end

local function keep(gaps)
  for _, gap in ipairs(gaps) do
    local job = gap.basis.owner.id
    redis.call('SADD', space .. 'works:gaps', job)
    if redis.call('RPUSH', gaps_key(job), cjson.encode(gap)) > MOST_GAPS then
      redis.call('LPOP', gaps_key(job))
      redis.call('HINCRBY', space .. 'work:' .. job, 'droppedUndone', 1)
    end
  end
end

-- Stores the gaps of a schedule, and brings its account up to date. Anybody may call it at any time.
-- Returns the account if the schedule is paused and its days count, because no scheduler visits it then.
local function settle(id, due)
  local gaps, account, basis = find(id, due)
  keep(gaps)
  if account then
    redis.call('HSET', space .. 'schedule:' .. id, 'account', cjson.encode(account))
  end
  if basis then
    redis.call('HSET', space .. 'schedule:' .. id, 'accountBasis', cjson.encode(basis))
  end
  local owner = account and account.paused and { id = account.job or id, kind = account.job and 'job' or 'schedule' }
  if owner and WorkRules.read(owner).repair == 'all' then
    redis.call('ZADD', space .. 'works:paused', 'LT', Time.now_text, id)
    return account
  end
  redis.call('ZREM', space .. 'works:paused', id)
end

-- Called before a schedule is deleted. Its job keeps the days that it has passed.
local function close(id)
  -- A full store accepts the other commands only after one that deletes.
  redis.call('ZREM', space .. 'works:paused', id)
  keep((find(id, nil, true)))
end

-- Returns a text that changes with all that the schedules of a job take from it.
local function job_text(id)
  local owner = { id = id, kind = 'job' }
  return cjson.encode({ job_basis(owner), WorkRules.read(owner).repair })
end

-- Called after a job was stored. `before` is its earlier `job_text`, or nil if it is new.
local function on_put_job(id, before)
  settle(id)
  local entries = before and before ~= job_text(id) and redis.call('HGETALL', space .. 'works:schedules') or {}
  for i = 1, #entries, 2 do
    if entries[i + 1] == id then
      settle(entries[i])
    end
  end
end

return { gaps_key = gaps_key, find = find, settle = settle, close = close, job_text = job_text, on_put_job = on_put_job }
