-- schedules: lists the schedules that can't fire, or that skip times or replace runs that don't end. It writes nothing.
-- KEYS    8 the prefix of schedules  9 the prefix of tasks' hashes  10 the prefix of workflows
-- ARGV    3 after how many ms a time without an outcome is overdue  then the ids of the schedules to check
-- Returns per such schedule the fields of a Suspect (store.py)
local Groups = require 'stage5.groups'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

local found = {}

-- Returns whether the newest time of a schedule got no run. Changes and runs by hand are no times.
local function skips(history)
  for back = 1, 20 do
    local text = redis.pcall('LINDEX', history, -back)
    if type(text) ~= 'string' then
      return false
    end
    local outcome = string.match(text, '"outcome":"(%a+)"')
    if outcome == 'fired' then
      return false
    elseif (outcome == 'skipped' or outcome == 'missed') and not string.find(text, '"manual":true', 1, true) then
      return true
    end
  end
end

-- Returns the key of a limit that keeps a waiting task from starting. It gets `limitedBy` only when an agent has room.
local function full_limit(id, limits, limited_by)
  if limited_by or not (limits and redis.call('ZSCORE', space .. 'queue:pending', id)) then
    return limited_by
  end
  for key, most in pairs(decoded(limits)) do
    if redis.call('SCARD', space .. 'limit:' .. key) >= (tonumber(most) or 1) then
      return key
    end
  end
end

-- Notes in `state` what the tasks of a run do, also its items and child runs: `open`, `running`, `approval`, `limit`.
-- It stops at the first task that an agent has, or after MOST_OPEN tasks that have not ended.
local MOST_OPEN = 50
local function inspect(id, state)
  local task = { fields(KEYS[9] .. id, 'status', 'limits', 'limitedBy', 'unapproved', 'waitsFor', 'itemsMade', 'child') }
  local inner = {}
  if not task[1] then
    for name in string.gmatch(Workflows.step_names(KEYS[10] .. id), '%S+') do
      inner[#inner + 1] = id .. '.' .. name
    end
  elseif not Status.final[task[1]] then
    state.open, state.running = state.open + 1, task[1] ~= 'PENDING'
    state.approval = state.approval or task[4] and not task[5]
    state.limit = state.limit or full_limit(id, task[2], task[3])
    inner = task[6] and redis.call('SRANDMEMBER', select(2, Groups.group_keys(id)), MOST_OPEN) or { task[7] or nil }
  end
  for _, other in ipairs(inner) do
    if state.running or state.open >= MOST_OPEN then
      break
    end
    inspect(other, state)
  end
  return task[1] and 'task' or 'workflow'
end

-- If a run has not ended, returns its kind, when it was created, its job, and what it waits for (see Suspect).
local function open_run(run)
  local state = { open = 0 }
  local kind = inspect(run, state)
  local about = { fields(KEYS[kind == 'task' and 9 or 10] .. run, 'createdAt', 'job') }
  local waits_for = not state.running and (state.limit and 'limit:' .. state.limit or state.approval and 'approval')
  return state.open > 0 and kind, about[1], about[2], waits_for
end

-- Returns 'now' if a schedule has skipped its newest time because of its limit, and 'lately' for one of those before.
local function skips_at_limit(history)
  if string.find(table.concat(redis.pcall('LRANGE', history, -20, -1)), '"run.at-limit"', 1, true) then
    return skips(history) and 'now' or 'lately'
  end
end

local function overdue(since)
  return Time.now - (tonumber(since) or Time.now) > tonumber(ARGV[3])
end

for at = 4, #ARGV do
  local id = ARGV[at]
  local schedule = { fields(KEYS[8] .. id, 'trouble', 'troubleId', 'paused', 'runs', 'overlap', 'looksAt', 'waiting',
    'waitsSince', 'skipped', 'replaced') }
  local replaced = schedule[5] == 'replace' and schedule[10]
  local run = string.match(schedule[4] or '', '%S+')
  if (schedule[1] or '') ~= '' then
    found[#found + 1] = { id, schedule[3] or '', schedule[1], schedule[2] or '' }
  elseif overdue(schedule[6]) or not run and (schedule[7] or '') ~= '' and overdue(schedule[8]) then
    found[#found + 1] = { id, schedule[3] or '', '', '' }
  elseif run and schedule[5] ~= 'allow' and (replaced or skips(KEYS[8] .. id .. ':history')) then
    local kind, created, job, waits_for = open_run(run)
    if kind then
      found[#found + 1] = { id, schedule[3] or '', '', '', kind .. ':' .. run, created or '', job or '',
        waits_for or '', '', replaced or '' }
    end
  elseif run and schedule[5] == 'allow' and schedule[9] then
    local at_limit = skips_at_limit(KEYS[8] .. id .. ':history')
    for oldest in string.gmatch(at_limit and schedule[4] or '', '%S+') do
      local kind, created = open_run(oldest)
      if kind then
        found[#found + 1] = { id, schedule[3] or '', '', '', kind .. ':' .. oldest, created or '', '', '',
          oldest == run and at_limit or 'lately' }
        break
      end
    end
  end
end
return found
