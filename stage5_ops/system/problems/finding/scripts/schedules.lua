-- schedules: lists the schedules that can't fire, or that skip times while a run has not ended. It writes nothing.
-- KEYS    8 the prefix of schedules  9 the prefix of tasks' hashes  10 the prefix of workflows
-- ARGV    3 after how many ms a time without an outcome is overdue  then the ids of the schedules to check
-- Returns per such schedule the fields of a Suspect (schedules.py)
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

-- If a run has not ended, returns its kind, when it was created, its job, and whether it has started.
local function open_run(run)
  local task = fields(KEYS[9] .. run, 'status', 'createdAt', 'job', 'startedAt')
  if task[1] then
    return not final[task[1]] and 'task', task[2], task[3], (task[4] or '') ~= ''
  end
  local workflow, open, started = fields(KEYS[10] .. run, 'tasks', 'createdAt', 'job'), false, false
  for name in string.gmatch(workflow[1] or '', '%S+') do
    task = fields(KEYS[9] .. run .. '.' .. name, 'status', 'startedAt')
    open = open or task[1] and not final[task[1]]
    started = started or task[1] == 'SUCCESS' or (task[2] or '') ~= ''
    if open and started then
      break
    end
  end
  return open and 'workflow', workflow[2], workflow[3], started
end

-- Returns 'now' if a schedule has skipped its newest time because of its limit, and 'lately' for one of those before.
local function skips_at_limit(history)
  if string.find(table.concat(redis.pcall('LRANGE', history, -20, -1)), '"run.at-limit"', 1, true) then
    return skips(history) and 'now' or 'lately'
  end
end

local function overdue(since)
  return now - (tonumber(since) or now) > tonumber(ARGV[3])
end

for at = 4, #ARGV do
  local id = ARGV[at]
  local schedule = fields(KEYS[8] .. id, 'trouble', 'troubleId', 'paused', 'runs', 'overlap', 'looksAt', 'waiting',
    'waitsSince', 'skipped')
  local run = string.match(schedule[4] or '', '%S+')
  if (schedule[1] or '') ~= '' then
    found[#found + 1] = { id, schedule[3] or '', schedule[1], schedule[2] or '' }
  elseif overdue(schedule[6]) or not run and (schedule[7] or '') ~= '' and overdue(schedule[8]) then
    found[#found + 1] = { id, schedule[3] or '', '', '' }
  elseif run and schedule[5] ~= 'allow' and skips(KEYS[8] .. id .. ':history') then
    local kind, created, job, started = open_run(run)
    if kind then
      found[#found + 1] = { id, schedule[3] or '', '', '', kind .. ':' .. run, created or '', job or '',
        started and '1' or '' }
    end
  elseif run and schedule[5] == 'allow' and schedule[9] then
    local at_limit = skips_at_limit(KEYS[8] .. id .. ':history')
    for oldest in string.gmatch(at_limit and schedule[4] or '', '%S+') do
      local kind, created = open_run(oldest)
      if kind then
        found[#found + 1] = { id, schedule[3] or '', '', '', kind .. ':' .. oldest, created or '', '', '1',
          oldest == run and at_limit or 'lately' }
        break
      end
    end
  end
end
return found
