-- Gives the work of a job new ids when its field `once` is added, changed or removed, so that done work stays done.
-- The field `once` of work:<job> has the names from which the present ids are made, separated by blanks.
local Time = require 'lib.time'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local LAST_RUNS = 5000
local DAY = 86400000
local LISTS = { open = 'open', undone = 'undone', done = 'settled', closed = 'settled' }

-- Returns whether the parameters (JSON) of older work have a value for each name in `once`, or that has a fixed default.
-- A default says nothing if the work has a value that is not `declared` any more, because that may have been renamed.
local function has_values(rules, declared, params)
  local values, may_be_renamed = decoded(params), false
  for name in pairs(values) do
    may_be_renamed = may_be_renamed or not declared[name]
  end
  for name in pairs(rules.once or {}) do
    local default = not may_be_renamed and rules.defaults[name] or ''
    if values[name] == nil and (default == '' or string.find(default, 'today') or string.find(default, 'yesterday')) then
      return false
    end
  end
  return params ~= nil
end

-- Returns the records of a job, the oldest first, each with its `kind`, `id` and `score`.
local function read_records(key)
  local entries = {}
  for _, list in ipairs({ 'settled', 'undone', 'open' }) do
    local members = redis.call('ZRANGE', key .. ':' .. list, 0, -1, 'WITHSCORES')
    for i = 1, #members, 2 do
      local field = list == 'settled' and members[i] or list .. ':' .. members[i]
      local kind, id = string.match(field, '^(%l+):(.*)')
      table.insert(entries, { kind = kind, id = id, score = members[i + 1], record = decoded(hmget(key, field)) })
    end
  end
  return entries
end

local function member_of(entry)
  return LISTS[entry.kind] == 'settled' and entry.kind .. ':' .. entry.id or entry.id
end

local function remove(key, entry)
  redis.call('HDEL', key, entry.kind .. ':' .. entry.id)
  redis.call('ZREM', key .. ':' .. LISTS[entry.kind], member_of(entry))
end

-- Of two records that get the same id, the later one stays. An unknown day stays unknown.
local function add(job, entry)
  local key = space .. 'work:' .. job
  if LISTS[entry.kind] ~= 'settled' then
    local before = WorkRecords.read(job, 'open', entry.id)
    if not (before and before.reason == 'unknown') then
      WorkRecords.put_open(job, entry.id, entry.record)
    end
    return
  end
  local before = entry.kind == 'done' and WorkRecords.read(job, 'done', entry.id)
  if before then
    entry.record.times = (before.times or 1) + (entry.record.times or 1)
    entry.record.repeats = entry.record.repeats or before.repeats
  end
  redis.call('HSET', key, entry.kind .. ':' .. entry.id, cjson.encode(entry.record))
  redis.call('ZADD', key .. ':settled', entry.score, member_of(entry))
end

-- Returns the last day that a settled record can be about, if its parameters don't say which.
local function last_day_of(entry)
  local written = string.match(entry.record.params or '', '"(%d%d%d%d%-%d%d%-%d%d)"')
  return written or string.sub(Time.iso(entry.score - DAY), 1, 10)
end

local function move_records(owner, rules, may_have_dropped)
  local job, key = owner.id, space .. 'work:' .. owner.id
  local declared = decoded(hmget(space .. 'job:' .. job, 'spec')).params or {}
  local moved = {}
  for position, entry in ipairs(read_records(key)) do
    local record = entry.record
    record.params = record.params or record.run and hmget(space .. record.run, 'jobParams') or nil
    local is_recognized = has_values(rules, declared, record.params)
    if LISTS[entry.kind] == 'settled' and (not is_recognized or position == 1 and may_have_dropped) then
      WorkRecords.forget_until(job, last_day_of(entry), entry.score)
    end
    if is_recognized and not record.otherWork then
      remove(key, entry)
      table.insert(moved, entry)
    end
  end
  for _, entry in ipairs(moved) do
    entry.id = WorkIds.id_of(owner, entry.record.params, entry.record.plannedAt, entry.record.day)
    if LISTS[entry.kind] == 'settled' or not (rules.once and WorkRecords.read(job, 'done', entry.id)) then
      add(job, entry)
    end
  end
  for _, list in ipairs({ 'open', 'undone' }) do
    if redis.call('EXISTS', key .. ':' .. list) == 0 then
      redis.call('ZREM', space .. 'works:' .. list, job)
    end
  end
end

-- Returns the new id of the run's work.
local function move_run(owner, name)
  local work, params = hmget(space .. name, 'work', 'jobParams')
  if work and params then
    redis.call('HDEL', space .. name, 'work')
    work = WorkIds.of_run(owner, name, params)
    redis.call('HSET', space .. name, 'work', work)
  end
  return work
end

local function move_runs(owner)
  local job, unfinished = owner.id, space .. 'works:unfinished'
  for _, name in ipairs(redis.call('ZRANGE', space .. 'job:' .. job .. ':runs', -LAST_RUNS, -1)) do
    move_run(owner, name)
  end
  for _, entry in ipairs(redis.call('ZRANGEBYLEX', unfinished, '[' .. job .. ' ', '(' .. job .. '!')) do
    local name = string.match(entry, '%S+$')
    local work = move_run(owner, name)
    if work then
      redis.call('ZREM', unfinished, entry)
      redis.call('ZADD', unfinished, 0, job .. ' ' .. work .. ' ' .. name)
    end
  end
end

-- Call it after a job was stored.
local function follow_definition(job)
  local owner, key = { id = job, kind = 'job' }, space .. 'work:' .. job
  local rules = WorkRules.keep(owner)
  local names = {}
  for name in pairs(rules.once or {}) do
    table.insert(names, name)
  end
  table.sort(names)
  local before, now = hmget(key, 'once') or '', table.concat(names, ' ')
  if before == now then
    return
  elseif now == '' then
    redis.call('HDEL', key, 'once')
  else
    redis.call('HSET', key, 'once', now)
  end
  move_records(owner, rules, before == '' and WorkRecords.dropped_settled(job))
  move_runs(owner)
end

return { follow_definition = follow_definition }
