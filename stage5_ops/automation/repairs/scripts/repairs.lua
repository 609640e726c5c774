-- Lets a repair start work only if it is still owed, in the script that retries or creates the run
-- (stage5_ops/automation/repairs). A `ticket` names one item of a repair: the repair's id, a blank, and a
-- position. A run's `name` is its key without the namespace.
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local People = require 'stage5_ops.base.store.scripts.people'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local RunState = require 'lib.run_state'
local Runs = require 'stage5_ops.automation.jobs.scripts.runs'

-- Returns an item with its `progress`, and the `key` and `field` in which that is stored.
local function read_item(ticket)
  local id, position = string.match(ticket, '^(%S+) (%d+)$')
  local key = space .. 'repair:' .. id
  local item = decoded(hmget(key, 'item:' .. position))
  item.piece = type(item.piece) == 'table' and item.piece or nil -- Only the items of backfills have one.
  item.options = {}
  for option in string.gmatch(hmget(key, 'options:' .. position) or '', '%S+') do
    item.options[option] = true
  end
  item.repair_id = id
  item.key = key
  item.position = tonumber(position)
  item.at_once = tonumber(hmget(key, 'atOnce') or 0)
  item.field = 'progress:' .. position
  item.progress = decoded(hmget(key, item.field))
  return item
end

-- Stores the progress (JSON) of an item. The repair counts the states of the items that it has taken (take_items.lua).
local function set_progress(item, progress)
  local old, new = item.progress.state, cjson.decode(progress).state
  redis.call('HSET', item.key, item.field, progress)
  if old ~= new and item.position < tonumber(hmget(item.key, 'taken') or 0) then
    redis.call('HINCRBY', item.key, 'count:' .. old, -1)
    redis.call('HINCRBY', item.key, 'count:' .. new, 1)
  end
  if old == 'waiting' and new ~= old then
    Records.set_planned(item.job_id, item.work_id, false)
  end
end

local function id_of(name)
  return string.match(name, '^%l+:(.*)')
end

local function goes_on(id)
  return RunState.run_goes_on(space .. 'task:', space .. 'workflow:', id)
end

-- Returns what people call a run: pay#4, or else its id.
local function title_of(name)
  local job, number = hmget(space .. name, 'job', 'jobNumber')
  return number and job .. '#' .. number or id_of(name)
end

-- Returns the names of a job's runs that have not ended.
local function unfinished_runs(job)
  local names = {}
  for _, name in ipairs(Records.running(job)) do
    names[#names + 1] = goes_on(id_of(name)) and name or nil
  end
  return names
end

-- Returns the key of the schedule that starts this work itself, and not through a run that it follows.
local function own_schedule(item)
  local key = space .. 'schedule:' .. item.schedule
  local spec = hmget(key, 'spec')
  return spec and (decoded(spec).job or item.schedule) == item.job_id and key
end

local function may_overlap(item)
  return hmget(space .. 'schedule:' .. item.schedule, 'overlap') == 'allow'
end

-- Returns the title of a run beside which the item must not start.
local function run_in_the_way(item)
  local own_runs = {}
  for _, name in ipairs(unfinished_runs(item.job_id)) do
    local is_step, started, repair = hmget(space .. name, 'workflow', 'startedAt', 'inRepair')
    own_runs[id_of(name)] = repair == item.repair_id and item.at_once > 1
    if (started or not is_step) and not own_runs[id_of(name)] then
      return title_of(name)
    end
  end
  -- The runs that an earlier release has started are only here.
  local schedule = own_schedule(item)
  for id in string.gmatch(schedule and hmget(schedule, 'runs') or '', '%S+') do
    if not own_runs[id] and goes_on(id) then
      return id
    end
  end
end

-- Returns whether a time of the item's schedule waits, and could start. It goes first.
local function has_waiting_time(item)
  local schedule = own_schedule(item)
  if not schedule then
    return false
  end
  local waiting, trouble = hmget(schedule, 'waiting', 'trouble')
  return (waiting or '') ~= '' and (trouble or '') == ''
end

-- Returns whether a time that is due waits for the runs of a repair. If days don't count, one waiting time is enough.
local function time_waits(schedule)
  local repairing, spec = hmget(schedule.key, 'repairing', 'spec')
  local job = decoded(spec).job
  local is_dated = Records.mode_of(type(job) == 'string' and job or schedule.id) ~= 'last'
  local may_wait = is_dated or not schedule.waiting[1]
  return may_wait and string.find(' ' .. repairing .. ' ', ' ' .. schedule.runs[1] .. ' ', 1, true)
end

-- Returns the title of a manual run for the same period. If it succeeds with other values, this work is unknown.
local function manual_run_for(record)
  for _, name in ipairs(record.period and Records.running(record.job) or {}) do
    local piece, ticket = hmget(space .. name, 'piece', 'repair')
    piece = decoded(piece)
    if piece.period == record.period and not (piece.isOwed or ticket) then
      return title_of(name)
    end
  end
end

-- Returns whether a record is no longer what the plan has shown. Work that has never run has no `failed_at`.
local function has_changed(item, record)
  if item.failed_at ~= '' then
    return record.decidedAt ~= item.failed_at
  end
  return record.run or Records.MAY_BE_DONE[record.state] and not (record.isForgotten and item.options.again)
end

local function is_meant_repeat(item, record)
  return item.options.again and record.state == 'done' and not has_changed(item, record)
end

-- Returns the code of the reason why an item can't start now (reasons.py), and whom that is about. Nothing if it can.
local function obstacle(ticket)
  local item = read_item(ticket)
  if item.progress.state ~= 'waiting' or hmget(item.key, 'stoppedBy') then
    return 'taken'
  end
  local record = Records.read(item.job_id, item.work_id)
  if not record then
    -- Other keys have given it another id.
    return 'changed'
  elseif record.isBlocked then
    return 'blocked'
  elseif not (Records.is_open(record) or is_meant_repeat(item, record)) then
    return 'settled'
  end
  local running = Records.running(item.job_id, item.work_id)[1]
  if Pauses.is_paused(item.job_id) and not item.options['during-pause'] then
    return 'paused'
  elseif running then
    return 'busy', title_of(running)
  elseif record.supersededBy and not item.options.chosen then
    return 'overtaken', Records.title_of(item.job_id, record.supersededBy)
  elseif has_changed(item, record) then
    return item.piece and record.state ~= 'failed' and 'work-changed' or 'failed-again'
  elseif item.revision > 0 and tonumber(hmget(space .. 'job:' .. item.job_id, 'revision') or 0) ~= item.revision then
    return 'changed'
  end
  local other = not may_overlap(item) and run_in_the_way(item) or manual_run_for(record)
  if other then
    return 'busy', other
  elseif not may_overlap(item) and has_waiting_time(item) then
    return 'regular-time'
  end
end

-- Uses up the ticket, and lists the run with its schedule, whose next run then waits for it.
local function on_start(ticket, name)
  local item = read_item(ticket)
  name = name or item.run
  local number = tonumber(hmget(space .. name, 'jobNumber') or 0)
  set_progress(item, cjson.encode({ state = 'running', run = name, number = number }))
  redis.call('HSET', space .. name, 'inRepair', item.repair_id)
  if item.options['no-followers'] then
    Runs.leave_out_followers_of(space .. name)
  end
  local schedule = own_schedule(item)
  if schedule and not may_overlap(item) then
    -- Only runs of this repair are in progress, so none is left to replace.
    local ids = {}
    for id in string.gmatch(hmget(schedule, 'runs') or '', '%S+') do
      ids[#ids + 1] = id ~= id_of(name) and goes_on(id) and id or nil
    end
    table.insert(ids, id_of(name))
    local runs = table.concat(ids, ' ')
    redis.call('HSET', schedule, 'runs', runs, 'repairing', runs, 'replacing', '')
  end
end

-- Called with a new task or workflow: one that takes the place of a failed run, or the first run of its work.
local function on_create(run, name)
  local item = read_item(run.repair)
  on_start(run.repair, name)
  if item.never_ran then
    -- Whoever has started the repair can't approve the run, or one of its steps.
    local lineage = decoded(hmget(run.key, 'lineage'))
    lineage.askers = People.union(lineage.askers or {}, { (hmget(item.key, 'createdBy')) })
    redis.call('HSET', run.key, 'lineage', cjson.encode(lineage))
    return
  end
  -- These people can't approve it.
  redis.call('HSET', run.key, 'scheduledBy', cjson.encode(People.union(People.schedulers_of(run.key) or {}, { by })))
  -- The failure has started the other followers already.
  local left = {}
  for follower in string.gmatch(hmget(run.key, 'followers') or '', '%S+') do
    local after = decoded(hmget(space .. 'job:' .. follower, 'summary')).after or {}
    left[#left + 1] = after.when == 'success' and follower or nil
  end
  redis.call('HSET', run.key, 'followers', table.concat(left, ' '))
end

return {
  read_item = read_item, id_of = id_of, goes_on = goes_on, title_of = title_of, unfinished_runs = unfinished_runs,
  set_progress = set_progress, time_waits = time_waits, obstacle = obstacle, on_start = on_start, on_create = on_create,
}
