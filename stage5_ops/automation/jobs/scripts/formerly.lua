-- Lets a job replace the one that it names in `formerly`. formerly.py has checked that, and explains each refusal.
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Renames = require 'stage5_ops.automation.open_work.scripts.renames'
local Shared = require 'stage5_ops.automation.jobs.scripts.shared'

-- Returns the field `formerly` of a definition (JSON), which can be a false value.
local function former_id(spec)
  return spec and string.find(spec, '"formerly"', 1, true) and decoded(spec).formerly or nil
end

-- Returns the job whose work this definition has yet to take over, if any.
local function job_to_replace(id, spec)
  local old = former_id(spec)
  local is_done = old and Renames.heir_of(old) == id and Renames.heir_of(id) == id
  return not is_done and old or nil
end

-- Returns FENCED or CONFLICT if the job must not be stored, else nil.
local function refusal(id, spec, admin)
  local heir, old = Renames.heir_of(id), job_to_replace(id, spec)
  local is_replaced = heir ~= id and heir ~= old and former_id(hmget(space .. 'job:' .. heir, 'spec'))
  if is_replaced or heir ~= id and Renames.is_moving(heir) then
    return 'CONFLICT'
  elseif old and (Renames.heir_of(old) ~= old or Renames.is_moving(old) or Renames.is_moving(id)) then
    return 'CONFLICT'
  elseif old and admin ~= '1' and hmget(space .. 'job:' .. old, 'secrets') == '1' then
    return 'FENCED'
  end
end

local function copy_pauses(old, id)
  local periods, known = Pauses.periods_of(id), {}
  for _, period in ipairs(periods) do
    known[period.id] = true
  end
  for _, period in ipairs(Pauses.periods_of(old)) do
    periods[#periods + 1] = not known[period.id] and period or nil
    if not known[period.id] and redis.call('SISMEMBER', space .. 'pause:' .. period.id, old) == 1 then
      redis.call('SADD', space .. 'pause:' .. period.id, id)
    end
  end
  if periods[1] then
    Pauses.store_periods(id, periods)
  end
end

-- Lets the `overlap` of the new job's schedule count the runs that the old schedule has started.
local function copy_scheduled_runs(old, id)
  local old_runs = hmget(space .. 'schedule:' .. old, 'runs') or ''
  local own_runs = hmget(space .. 'schedule:' .. id, 'runs') or ''
  local separator = old_runs ~= '' and own_runs ~= '' and ' ' or ''
  redis.call('HSET', space .. 'schedule:' .. id, 'runs', old_runs .. separator .. own_runs)
end

local function has_own_schedule(id)
  return hmget(space .. 'schedule:' .. id, 'ownedByJob')
end

-- Called when a job gets a new revision. Returns the job that it has replaced, if any.
local function on_put(id, spec)
  local old = job_to_replace(id, spec)
  if old ~= Renames.heir_of(id) then
    Renames.reuse(id)
  end
  if old then
    copy_pauses(old, id)
    if has_own_schedule(old) and has_own_schedule(id) then
      copy_pauses(Pauses.schedule_member(old), Pauses.schedule_member(id))
      copy_scheduled_runs(old, id)
    end
    Renames.begin(old, id)
    Shared.delete_job(old)
  end
  return old
end

return { refusal = refusal, on_put = on_put }
