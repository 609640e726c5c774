-- schedules: lists the schedules that can't fire, or that skip times or replace runs that don't end. It writes nothing.
-- Returns per such schedule the fields of a Suspect (store.py)
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

-- A time without an outcome is overdue after `overdue_ms`.
local schedule_prefix, task_prefix, workflow_prefix = KEYS[8], KEYS[9], KEYS[10]
local overdue_ms = tonumber(ARGV[3])
local count = #ARGV - 3
local function schedule_id(n) return ARGV[3 + n] end

-- Returns whether the newest time of a schedule got no run, except for a pause. Changes and manual runs don't count.
local function skips(history)
  for back = 1, 20 do
    local text = redis.pcall('LINDEX', history, -back)
    if type(text) ~= 'string' then
      return false
    end
    local outcome = string.match(text, '"outcome":"(%a+)"')
    if outcome == 'fired' or string.find(text, '"run.paused', 1, true) then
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

-- Notes in `state` what the tasks of a run do, also its items and child runs: `open`, `running`, `approval`, `limit`,
-- `behind`, `rate_line`. It stops at the first task that an agent has, or after MOST_OPEN tasks that have not ended.
local MOST_OPEN = 50
local function inspect(id, state)
  local status, limits, limited_by, unapproved, waits_for, items_made, child, behind =
    hmget(task_prefix .. id, 'status', 'limits', 'limitedBy', 'unapproved', 'waitsFor', 'itemsMade', 'child', 'behind')
  local inner = {}
  if not status then
    for name in string.gmatch(Workflows.step_names(workflow_prefix .. id), '%S+') do
      inner[#inner + 1] = id .. '.' .. name
    end
  elseif not Status.final[status] then
    state.open, state.running = state.open + 1, status ~= 'PENDING'
    state.approval = state.approval or unapproved and not waits_for
    state.behind = state.behind or behind ~= '' and behind
    state.limit = state.limit or full_limit(id, limits, limited_by)
    state.rate_line = state.rate_line or string.match(hmget(task_prefix .. id, 'parkedIn') or '', '^rates:.*')
    inner = items_made and redis.call('SRANDMEMBER', select(2, Groups.group_keys(id)), MOST_OPEN) or { child or nil }
  end
  for _, other in ipairs(inner) do
    if state.running or state.open >= MOST_OPEN then
      break
    end
    inspect(other, state)
  end
  return status and 'task' or 'workflow'
end

-- If a run has not ended, returns its kind, when it was created, its job, and what it waits for (see Suspect).
local function open_run(run)
  local state = { open = 0 }
  local kind = inspect(run, state)
  local created, job = hmget((kind == 'task' and task_prefix or workflow_prefix) .. run, 'createdAt', 'job')
  local waits_for = not state.running
    and (state.limit and 'limit:' .. state.limit or state.behind and 'run:' .. state.behind or state.approval and 'approval'
      or state.rate_line)
  return state.open > 0 and kind, created, job, waits_for
end

-- Returns 'now' if a schedule has skipped its newest time because of its limit, and 'lately' for one of those before.
local function skips_at_limit(history)
  if string.find(table.concat(redis.pcall('LRANGE', history, -20, -1)), '"run.at-limit"', 1, true) then
    return skips(history) and 'now' or 'lately'
  end
end

local function overdue(since)
  return Time.now - (tonumber(since) or Time.now) > overdue_ms
end

local found = {}
for n = 1, count do
  local id = schedule_id(n)
  local trouble, trouble_id, paused, runs, overlap, looks_at, waiting, waits_since, skipped, replaced =
    hmget(schedule_prefix .. id, 'trouble', 'troubleId', 'paused', 'runs', 'overlap', 'looksAt', 'waiting',
      'waitsSince', 'skipped', 'replaced')
  replaced = overlap == 'replace' and replaced
  local run = string.match(runs or '', '%S+')
  if (trouble or '') ~= '' then
    found[#found + 1] = { id, paused or '', trouble, trouble_id or '' }
  elseif overdue(looks_at) or not run and (waiting or '') ~= '' and overdue(waits_since) then
    found[#found + 1] = { id, paused or '', '', '' }
  elseif run and overlap ~= 'allow' and (replaced or skips(schedule_prefix .. id .. ':history')) then
    local kind, created, job, waits_for = open_run(run)
    if kind then
      found[#found + 1] = { id, paused or '', '', '', kind .. ':' .. run, created or '', job or '',
        waits_for or '', '', replaced or '' }
    end
  elseif run and overlap == 'allow' and skipped then
    local at_limit = skips_at_limit(schedule_prefix .. id .. ':history')
    for oldest in string.gmatch(at_limit and runs or '', '%S+') do
      local kind, created = open_run(oldest)
      if kind then
        found[#found + 1] = { id, paused or '', '', '', kind .. ':' .. oldest, created or '', '', '',
          oldest == run and at_limit or 'lately' }
        break
      end
    end
  end
end
return found
