-- Decides from a stored definition whether each run of a job counts (`repair: all`), or only its last (`repair: last`).
-- The `owner` of work has an `id` and a `kind`: 'job', or 'schedule' for a schedule without a job.
--
-- Its rules have `repair` and `because`, as in RepairRule (stage5_ops/automation/open_work/model.py), and parameters:
--   days      their date moves from run to run
--   passed    the other ones that get their value from the job that it follows
--   moved     a separate schedule has given them `today` or `yesterday`
--   once      those that the job names in `once`, or nil. They alone make the id of its work
--   stepDay   is no set, but 'yesterday' if a step gives its job that date
--   defaults  the first default of each, as text. Ids leave it out, so they stay when such a parameter is added or removed
local DEEPEST = 5
local EXACT_NUMBERS = 2 ^ 53

local function as_table(value)
  return type(value) == 'table' and value or {}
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

local function is_relative(value)
  for _, item in ipairs(type(value) == 'table' and value or { value }) do
    if item == 'today' or item == 'yesterday' then
      return true
    end
  end
  return false
end

local function is_date(parameter)
  return parameter.type == 'date' or parameter.of == 'date'
end

-- Returns whether each day of a `job` counts when this `step` runs it. Sets `rules.stepDay` if its date is yesterday.
local function step_counts(rules, step, job)
  local has_day = false
  for name, parameter in pairs(job.repair ~= 'last' and as_table(job.params) or {}) do
    local value = as_table(step.params)[name]
    value = value == nil and parameter.default or value
    if is_date(parameter) and is_relative(value) then
      has_day = true
      rules.stepDay = value == 'yesterday' and value or rules.stepDay
    end
  end
  return has_day or job.repair == 'all'
end

-- Returns why the work of this definition depends on its planned time, if it does: 'scheduled-time' if a command or call
-- has TASK_SCHEDULED_AT in its text, or 'step' if a step runs a job whose days count. It also looks into those jobs.
local function why_time_counts(rules, spec, depth)
  local why
  for _, task in pairs(as_table(spec.workflow).tasks or { as_table(spec.task) }) do
    local texts = cjson.encode({ task.content or '', task.args or '', task.http or '' })
    local job = type(task.job) == 'string' and depth < DEEPEST and decoded(hmget(space .. 'job:' .. task.job, 'spec'))
    local inner = job and why_time_counts(rules, job, depth + 1)
    if inner == 'scheduled-time' or string.find(texts, 'TASK_SCHEDULED_AT', 1, true) then
      return 'scheduled-time'
    elseif job and (step_counts(rules, task, job) or inner and not job.repair) then
      why = 'step'
    end
  end
  return why
end

-- Returns whether the job's own schedule, its `after` or its default gives a date parameter a new value each day.
local function moves(spec, name, parameter)
  local is_pinned = false
  for _, starter in pairs({ spec.schedule, spec.after }) do
    local value = as_table(as_table(starter).params)[name]
    if is_relative(value == nil and parameter.default or value) then
      return true
    end
    is_pinned = true
  end
  local is_required = parameter.default == nil and not parameter.optional
  return not is_pinned and (is_required or is_relative(parameter.default))
end

-- Fills in the rules of a definition (JSON). `days_of` returns the `days` of another job.
local function decide(rules, json, days_of)
  local spec = decoded(json)
  local after = as_table(spec.after)
  local because
  rules.days = {}
  rules.passed = {}
  for name, parameter in pairs(as_table(spec.params)) do
    local reference = as_table(as_table(after.params)[name])
    rules.defaults[name] = rules.defaults[name] or as_text(parameter.default, json)
    if reference.task and is_date(parameter) or reference.from and days_of(after.job)[reference.from] then
      rules.days[name] = true
      because = 'leader'
    elseif is_date(parameter) and (rules.moved[name] or moves(spec, name, parameter)) then
      rules.days[name] = true
      because = because or 'schedule'
    elseif reference.task or reference.from then
      rules.passed[name] = true
    end
  end
  rules.once = nil
  for _, name in ipairs(as_table(spec.once)) do
    rules.once = rules.once or {}
    rules.once[name] = true
  end
  rules.stepDay = nil
  local by_time = why_time_counts(rules, spec, 0)
  -- A follower with changing values has those to tell its runs apart.
  rules.readsTime = by_time == 'scheduled-time' or by_time == 'step' and not next(rules.passed)
  because = because or by_time
  rules.repair = spec.repair or because and 'all' or 'last'
  rules.because = spec.repair and 'declared' or because or next(rules.passed) and 'unclear' or 'no-date'
end

local function read_stored(owner)
  local rules = decoded(hmget(space .. 'work:' .. owner.id, 'rules:' .. owner.kind))
  for _, set in ipairs({ 'days', 'passed', 'moved', 'defaults' }) do
    rules[set] = rules[set] or {}
  end
  return rules
end

local function store(owner, rules)
  redis.call('HSET', space .. 'work:' .. owner.id, 'rules:' .. owner.kind, cjson.encode(rules))
end

-- Returns the rules, and whether they are not stored yet, because an earlier release has stored the definition.
local function read(owner, depth)
  local definition = space .. owner.kind .. ':' .. owner.id
  local rules = read_stored(owner)
  local digest = hmget(definition, 'digest')
  if not digest or rules.decided == digest then
    return rules, false
  end
  depth = depth or 0
  decide(rules, hmget(definition, 'spec'), function(leader)
    return depth < 10 * DEEPEST and read({ id = leader, kind = 'job' }, depth + 1).days or {}
  end)
  rules.decided = digest
  return rules, true
end

-- Returns the rules that the owner would have with this definition (JSON). Stores nothing.
local function of_draft(owner, json)
  local rules = read_stored(owner)
  decide(rules, json, function(leader)
    return read({ id = leader, kind = 'job' }).days
  end)
  return rules
end

-- Returns the rules, and stores them. Call this when a definition has changed, and before you store an id.
local function keep(owner)
  local rules, is_new = read(owner)
  if is_new then
    store(owner, rules)
  end
  return rules
end

-- Decides again about the job that a schedule (JSON) names, if that moves another of its dates.
local function note_schedule(json)
  local spec = decoded(json)
  local owner = { id = spec.job, kind = 'job' }
  local has_job = type(spec.job) == 'string' and hmget(space .. 'job:' .. spec.job, 'digest')
  local declared = has_job and as_table(decoded(hmget(space .. 'job:' .. spec.job, 'spec')).params) or {}
  for name, parameter in pairs(declared) do
    local value = as_table(spec.params)[name]
    local rules = is_relative(value == nil and parameter.default or value) and read_stored(owner)
    if rules and not rules.moved[name] then
      rules.moved[name] = true
      rules.decided = nil
      store(owner, rules)
      keep(owner)
    end
  end
end

-- Returns the rules of a schedule without a job, whose definition (JSON) need not be stored yet.
local function of_schedule(json)
  local rules = { moved = {}, defaults = {} }
  decide(rules, json)
  return rules
end

-- Returns whether two runs have different values in a parameter of the type `date`. Their parameters are JSON.
local function dates_differ(owner, params, others)
  local one, other = decoded(params), decoded(others)
  for name, parameter in pairs(as_table(decoded(hmget(space .. owner.kind .. ':' .. owner.id, 'spec')).params)) do
    if is_date(parameter) and as_text(one[name]) ~= as_text(other[name]) then
      return true
    end
  end
  return false
end

-- Returns the job with this id, or else the schedule.
local function owner_named(id)
  return { id = id, kind = hmget(space .. 'job:' .. id, 'digest') and 'job' or 'schedule' }
end

return {
  as_text = as_text, read = read, keep = keep, note_schedule = note_schedule, of_schedule = of_schedule,
  of_draft = of_draft, owner_named = owner_named, dates_differ = dates_differ,
}
