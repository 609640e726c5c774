-- Reads and writes the record of a piece of work. records.py describes its fields, and keys.py the keys.
-- `job` is the id of a job, or of a schedule without one. A run's `name` is its key without the namespace.
local Time = require 'lib.time'

local MOST_OPEN_DAYS, MOST_SETTLED_DAYS, MOST_TIMES, MOST_OF_LAST = 25000, 10000, 1000, 400
local KEPT_MS = 401 * 86400000
local MOST_RUNNING = 200
local may_drop = 200 -- How many more records this script may drop.

local MAY_BE_DONE = { done = true, closed = true, outdated = true, unknown = true }
local OWN_LIST = { failed = 'failed', superseded = 'failed', paused = 'paused', waiting = 'waiting',
  ['schedule-paused'] = 'schedule-paused' }
local LISTS = { 'failed', 'paused', 'schedule-paused', 'undone', 'waiting', 'blocked', 'settled' }
local OF_PIECE = { 'job', 'id', 'keying', 'period', 'day', 'isDueTime', 'position', 'params', 'chosen', 'series', 'variant' }
local unfinished = space .. 'works:unfinished'

local function key_of(job, part)
  return space .. 'work:' .. job .. (part and ':' .. part or '')
end

-- Returns 'last', 'all' or 'once'.
local function mode_of(job)
  return hmget(key_of(job), 'mode') or 'last'
end

local function is_settled(record)
  return record.state == 'done' or record.state == 'closed'
end

local function list_of(record)
  if record.isBlocked then
    return 'blocked'
  end
  return (is_settled(record) or not record.owed) and 'settled' or OWN_LIST[record.state] or 'undone'
end

local function is_open(record)
  return record ~= nil and list_of(record) ~= 'settled' and record.state ~= 'waiting' and not record.isBlocked
end

local function read(job, id)
  local text = hmget(key_of(job, 'records'), id)
  return text and cjson.decode(text) or nil
end

local function take_piece(record, piece)
  for _, name in ipairs(OF_PIECE) do
    record[name] = piece[name]
  end
end

-- Returns the record of a piece, or a new one that is not stored yet. A new one is unknown up to the job's horizon.
local function read_or_new(piece)
  local record = read(piece.job, piece.id)
  if record then
    return record
  end
  local is_forgotten = piece.period and piece.period <= (hmget(key_of(piece.job), 'horizon') or '')
  record = { state = is_forgotten and 'unknown' or 'waiting', isForgotten = is_forgotten or nil, tick = 0,
    decidedAt = Time.stamp, plannedAt = piece.plannedAt or Time.stamp }
  take_piece(record, piece)
  return record
end

-- Returns the names of the unfinished runs of some work, or without an id those of the whole job.
local function running(job, id)
  local prefix = job .. ' ' .. (id and id .. ' ' or '')
  local names = {}
  local entries = redis.call('ZRANGEBYLEX', unfinished, '[' .. prefix, '(' .. prefix .. '~', 'LIMIT', 0, MOST_RUNNING)
  for n, entry in ipairs(entries) do
    names[n] = string.match(entry, '%S+$')
  end
  return names
end

-- Returns a run as records name it.
local function run_named(name)
  local job, number, created = hmget(space .. name, 'job', 'jobNumber', 'createdAt')
  return { run = name, job = job or nil, number = tonumber(number or 0), createdAt = created or nil }
end

-- Returns what people call such a run: pay#4, or else its id.
local function title_of(job, run)
  return run.number > 0 and string.format('%s#%d', run.job or job, run.number) or string.match(run.run, ':(.*)')
end

-- Returns a number that is larger than all earlier ones of this job. It orders runs and decisions, whatever the clock does.
local function tick(job)
  return redis.call('HINCRBY', key_of(job), 'tick', 1)
end

-- Asks for an update of a job's records (updates.py).
local function wake(job)
  redis.call('HINCRBY', key_of(job), 'wakes', 1)
  redis.call('ZADD', space .. 'works:due', 'LT', Time.now_text, job)
end

local function raise_horizon(job, period)
  if period > (hmget(key_of(job), 'horizon') or '') then
    redis.call('HSET', key_of(job), 'horizon', period)
  end
end

local function unlist(job, list, id)
  local key = key_of(job, 'list:' .. list)
  if redis.call('ZREM', key, id) == 1 and list ~= 'settled' and redis.call('EXISTS', key) == 0 then
    redis.call('ZREM', space .. 'works:listed:' .. list, job)
  end
end

local function remove(record)
  unlist(record.job, record.list, record.id)
  redis.call('HDEL', key_of(record.job, 'records'), record.id)
  redis.call('ZREM', key_of(record.job, 'periods'), record.id)
end

-- Removes a record for good. From then on, a piece of its period or an earlier one without a record is unknown.
local function drop(record)
  remove(record)
  if is_open(record) then
    redis.call('HINCRBY', key_of(record.job), 'dropped', 1)
  end
  if MAY_BE_DONE[record.state] and record.period then
    -- A run for a day in the far future must not block all days before it.
    raise_horizon(record.job, record.period < record.decidedAt and record.period or string.sub(record.decidedAt, 1, 10))
  end
end

-- Drops the oldest records of a list that is full, and the settled ones from more than 401 days ago.
local function trim(record)
  local job, key = record.job, key_of(record.job, 'list:' .. record.list)
  local mode = mode_of(job)
  local most_days = record.list == 'settled' and MOST_SETTLED_DAYS or MOST_OPEN_DAYS
  local is_one_time = record.period ~= record.day and (record.isDueTime or not record.period)
  local most = mode == 'last' and MOST_OF_LAST or is_one_time and MOST_TIMES or most_days
  local count = redis.call('ZCARD', key)
  local surplus = count - most
  if record.list == 'settled' and count > MOST_OF_LAST then
    local expired = math.min(redis.call('ZCOUNT', key, '-inf', Time.now - KEPT_MS), count - MOST_OF_LAST)
    surplus = mode == 'once' and expired or math.max(surplus, expired)
  end
  surplus = math.max(0, math.min(surplus, may_drop))
  may_drop = may_drop - surplus
  for _, id in ipairs(surplus > 0 and redis.call('ZRANGE', key, 0, surplus - 1) or {}) do
    if id ~= record.id and not running(job, id)[1] then
      drop(read(job, id))
    end
  end
end

local function has_followers(job)
  return redis.call('EXISTS', space .. 'job:' .. job .. ':followers') == 1 and mode_of(job) ~= 'last'
end

-- Notes that some work has changed, because it may be an input of the job's followers (inputs.lua).
local function note_change(job, id)
  if has_followers(job) then
    redis.call('HINCRBY', key_of(job, 'changed'), id, 1)
    wake(job)
  end
end

-- Notes that a plan has taken some work, or no longer holds it. Its followers wait meanwhile.
local function set_planned(job, id, is_planned)
  if redis.call(is_planned and 'SADD' or 'SREM', key_of(job, 'planned'), id) == 1 then
    note_change(job, id)
  end
end

-- Stores a record that has not changed for the job's followers.
local function write(record)
  local job, list, before = record.job, list_of(record), record.list
  if before and before ~= list then
    unlist(job, before, record.id)
  end
  record.list = list
  record.openSince = record.openSince or is_open(record) and Time.stamp or nil
  redis.call('HSET', key_of(job, 'records'), record.id, cjson.encode(record))
  local score = Time.instant(list == 'settled' and record.decidedAt or record.plannedAt)
  local is_new = redis.call('ZADD', key_of(job, 'list:' .. list), score, record.id) == 1
  if not before and record.position then
    redis.call('ZADD', key_of(job, 'periods'), record.position, record.id)
  end
  if is_new and list ~= 'settled' then
    redis.call('ZADD', space .. 'works:listed:' .. list, 'NX', Time.now_text, job)
  end
  if is_new then
    trim(record)
  end
end

local function put(record)
  write(record)
  note_change(record.job, record.id)
end

-- Sets the state of a record. Runs that began before the `at_tick`, which is by default now, can't change it.
local function decide(record, state, at_tick)
  if is_settled(record) then
    record.openSince, record.failures = nil, nil
  end
  record.state = state
  record.tick = at_tick or tick(record.job)
  record.decidedAt = Time.stamp
  record.provisional, record.isForgotten, record.supersededBy, record.doubtedAt = nil, nil, nil, nil
  record.isBlocked = nil
end

-- Notes that the followers without inputs owe some work, if that is owed and settled. `started` names those that start.
local function pass_to_followers(record, started)
  if record.owed and record.schedule and is_settled(record) and has_followers(record.job) then
    redis.call('HSET', key_of(record.job, 'for-followers'), record.id, started or '')
    wake(record.job)
  end
end

return {
  MAY_BE_DONE = MAY_BE_DONE, unfinished = unfinished, key_of = key_of, mode_of = mode_of, is_settled = is_settled,
  is_open = is_open, read = read, read_or_new = read_or_new, take_piece = take_piece, running = running,
  run_named = run_named, title_of = title_of, tick = tick, wake = wake, raise_horizon = raise_horizon, remove = remove,
  write = write, put = put, decide = decide, pass_to_followers = pass_to_followers, note_change = note_change,
  set_planned = set_planned, LISTS = LISTS,
}
