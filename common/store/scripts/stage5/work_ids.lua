-- Gives the same id to runs that do the same work: those of one job with equal parameters (stage5_ops/base/work.py).
-- The `owner` of work has an `id` and a `kind`: 'job', or 'schedule' for a schedule without a job.
local Time = require 'lib.time'

local DEEPEST = 5
local EXACT_NUMBERS = 2 ^ 53

local function digest(text)
  return string.sub(redis.sha1hex(text), 1, 16)
end

-- Returns '' for an empty value. `json` is the text that it was decoded from.
local function as_text(value, json)
  if type(value) == 'table' then
    local items = {}
    for i, item in ipairs(value) do
      items[i] = as_text(item, json)
    end
    return items[1] and cjson.encode(items) or ''
  elseif type(value) == 'number' then
    -- Lua rounds long numbers, so their digits come from the text.
    local exact = ''
    for digits in string.gmatch(math.abs(value) >= EXACT_NUMBERS and json or '', '%-?%d+') do
      exact = tonumber(digits) == value and exact .. digits or exact
    end
    return exact ~= '' and exact or string.format('%.17g', value)
  end
  return (type(value) == 'string' or type(value) == 'boolean') and tostring(value) or ''
end

local function is_date(value)
  local first = type(value) == 'table' and value[1] or value
  return type(first) == 'string' and string.find(first, '^%d%d%d%d%-%d%d%-%d%d$') ~= nil
end

local function as_table(value)
  return type(value) == 'table' and value or {}
end

-- Returns whether a command or call of this definition, or of a job that it names, has TASK_SCHEDULED_AT in its text.
local function reads_time(spec, depth)
  for _, task in pairs(as_table(spec.workflow).tasks or { as_table(spec.task) }) do
    local texts = cjson.encode({ task.content or '', task.args or '', task.http or '' })
    if string.find(texts, 'TASK_SCHEDULED_AT', 1, true) then
      return true
    elseif type(task.job) == 'string' and depth < DEEPEST
      and reads_time(decoded(hmget(space .. 'job:' .. task.job, 'spec')), depth + 1) then
      return true
    end
  end
  return false
end

-- Returns what ids depend on, and whether that is not stored yet. `defaults` has the first default of each parameter.
-- Ids leave that value out, so that they stay the same when a parameter with a default is added or removed.
local function rules_of(owner)
  local definition = space .. owner.kind .. ':' .. owner.id
  local rules = decoded(hmget(space .. 'work:' .. owner.id, 'rules:' .. owner.kind))
  local current = hmget(definition, 'digest')
  rules.defaults = rules.defaults or {}
  if not current or rules.digest == current then
    return rules, false
  end
  local json = hmget(definition, 'spec')
  local spec = decoded(json)
  for name, parameter in pairs(as_table(spec.params)) do
    rules.defaults[name] = rules.defaults[name] or as_text(as_table(parameter).default, json)
  end
  rules.digest = current
  rules.readsTime = reads_time(spec, 0)
  return rules, true
end

-- Call this before you store an id.
local function keep_rules(owner)
  local rules, is_new = rules_of(owner)
  if is_new then
    redis.call('HSET', space .. 'work:' .. owner.id, 'rules:' .. owner.kind, cjson.encode(rules))
  end
end

-- Returns the id for these parameters (JSON). Without a date among them, `scheduled_at` is the date of a command that
-- reads it. The id begins with 'd' if the work has a date, else with 'u'.
local function id_of(owner, params, scheduled_at)
  local rules = rules_of(owner)
  local parts = { owner.kind }
  local dated = false
  for name, value in pairs(decoded(params)) do
    local text = as_text(value, params)
    dated = dated or is_date(value)
    if text ~= (rules.defaults[name] or '') then
      -- Digests sort in the same way in each locale.
      parts[#parts + 1] = digest(name .. '=' .. text)
    end
  end
  if not dated and rules.readsTime and scheduled_at then
    dated = true
    parts[#parts + 1] = digest(scheduled_at)
  end
  table.sort(parts)
  return (dated and 'd' or 'u') .. digest(table.concat(parts))
end

local function is_dated(id)
  return string.sub(id, 1, 1) == 'd'
end

-- Returns the schedule and the time in a run's name, like `task:sync.20270101T020000Z`; nothing for other names.
local function schedule_and_time(name)
  -- A run from a step has the name of the first run with a number, and does the work of that time.
  local first = string.match(name, '^(.-)%-[%d%-]+$')
  local plain = string.gsub(first and hmget(space .. name, 'rerunOf') and first or name, '%.run$', '')
  local schedule, time = string.match(plain, '^%l+:(.+)%.(%d+T%d+Z)$')
  local written = string.gsub(time or '', '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z$', '%1-%2-%3T%4:%5:%6.000Z')
  if Time.instant(written) then
    return schedule, written
  end
end

-- Returns the time that a run has in TASK_SCHEDULED_AT, if any.
local function scheduled_at(name)
  local _, time = schedule_and_time(name)
  if time then
    return time
  end
  local env, spec = hmget(space .. name, 'env', 'spec')
  time = string.match(env or spec or '', '"TASK_SCHEDULED_AT": ?"([%d%-]+T[%d:]+)Z"')
  return time and time .. '.000Z'
end

-- Returns the time for which a run was planned, if any. A follower has that of the run that it follows.
local function planned_at(name)
  local _, time = schedule_and_time(name)
  return time or hmget(space .. name, 'plannedAt') or nil
end

return {
  keep_rules = keep_rules, id_of = id_of, is_dated = is_dated, schedule_and_time = schedule_and_time,
  scheduled_at = scheduled_at, planned_at = planned_at,
}
