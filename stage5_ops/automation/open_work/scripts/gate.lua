-- Refuses a run whose work is running, done, closed or unknown, unless somebody insists. Each script that creates or
-- retries a run asks here. A `piece` is the field of that name (starts.py), and a `start` says more about the run:
--   own       its name, if it exists
--   outer     for a step or a child run: the id of the workflow around it
--   is_rerun  it goes on from a step of another run
--   asked_at  when it was first asked for, unless that is now
local Owing = require 'stage5_ops.automation.open_work.scripts.owing'
local People = require 'stage5_ops.base.store.scripts.people'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Restores = require 'stage5_ops.automation.open_work.scripts.restores'
local Surroundings = require 'stage5_ops.automation.open_work.scripts.surroundings'

local ENGLISH = {
  done = '%s has done this work already',
  running = '%s is doing this work',
  partial = '%s has done some steps of this work, which a new run would repeat',
  interrupted = '%s was interrupted, and may have done this work',
  other = '%s has done this day with other values, which may have been the same work',
  closed = 'this work was closed with the note "%s"',
  unknown = 'this work may have been done by the old server after the backup, or before its schedule was changed',
  forgotten = 'this day is older than the records of its work',
  outdated = '%s has done this work already, with an input that was redone since',
  input = 'its input %s is not done',
}
local IDS = { done = 'once.done', running = 'once.running', partial = 'once.partial', interrupted = 'once.interrupted',
  other = 'once.other', closed = 'once.closed', unknown = 'once.unknown', forgotten = 'once.forgotten',
  outdated = 'once.outdated', input = 'once.input' }
local IS_DOUBT = { interrupted = true, other = true, unknown = true, forgotten = true }

local function is_outdated(piece)
  return (piece.keying or '') ~= (hmget(Records.key_of(piece.job), 'keying') or '')
end

-- Returns another run of this work that is in progress. A scheduled time waits in line behind a provisional one.
local function other_run(piece, start)
  for _, name in ipairs(Records.running(piece.job, piece.id)) do
    if name ~= start.own and not (piece.isOwed and Owing.is_provisional_run(piece.job, name)) then
      return Records.run_named(name)
    end
  end
end

-- Returns the state that is in the way of a start, and the run that it is about.
local function state_of(record, piece, start)
  local running = other_run(piece, start)
  local partial = record.partlyDoneBy
  if running then
    return 'running', running
  elseif record.state == 'done' and not Owing.is_provisional_success(record) and record.success.run ~= start.own then
    return 'done', record.success
  elseif record.state == 'closed' then
    return 'closed'
  elseif record.state == 'outdated' and Records.mode_of(piece.job) == 'once' then
    return 'outdated', record.success
  elseif record.state == 'unknown' then
    local was_interrupted = record.run and not record.doubtedAt
    return record.isForgotten and 'forgotten' or was_interrupted and 'interrupted' or 'unknown', record.run
  elseif piece.otherSuccess and record.state ~= 'done' then
    return 'other'
  elseif piece.outerState and record.state ~= 'done' and not start.own then
    return piece.outerState
  elseif piece.openInput and not start.own then
    return 'input'
  elseif partial and partial.run ~= start.own and not start.is_rerun and Records.mode_of(piece.job) == 'once' then
    return 'partial', partial
  elseif record.state ~= 'done' and start.asked_at and start.asked_at <= Restores.restored_at() then
    -- It is from a restored backup, so the old system may have started it too.
    return 'unknown'
  end
end

-- Returns whether a job without `once` is meant to do this work again.
local function is_meant(state, record, piece, start)
  local is_only_manual = piece.isOnlyManual and not (record.schedule or record.isStep)
  if not start.outer then
    local is_older_input = piece.inputDay and piece.inputDay < (record.inputDay or '')
    return not (start.own or is_older_input) and (is_only_manual or string.find(piece.passes or '', state, 1, true))
  end
  local around = Surroundings.of(start.outer)
  if state == 'closed' or state == 'unknown' and around.asked_at <= Restores.restored_at() then
    return false
  end
  local is_own_step = record.within == around.outermost and (state == 'done' or state == 'running')
  return around.repeats or is_own_step or is_only_manual and not around.has_piece
end

-- Returns why a run must not start, or nil. Writes nothing.
local function obstacle(piece, start)
  local mode = Records.mode_of(piece.job)
  if mode == 'last' then
    return nil
  end
  local record = Records.read_or_new(piece)
  local state, run = state_of(record, piece, start)
  if not state or mode == 'all' and is_meant(IS_DOUBT[state] and 'unknown' or state, record, piece, start) then
    return nil
  end
  local note = record.state == 'closed' and record.closed.note or piece.outerNote
  return { state = state, job = piece.job, work = piece.id, run = run and run.run, note = note, piece = piece,
    title = run and Records.title_of(piece.job, run) or state == 'input' and piece.openInput or piece.otherSuccess }
end

-- Returns what the advice needs to name a piece's parameters, as JSON. It is '' if that would make each message long.
local LONGEST_PARAMS = 1000
local function params_for_advice(piece)
  local params = piece.params or ''
  local is_usable = params ~= '' and #params <= LONGEST_PARAMS
  return is_usable and cjson.encode({ params = params, chosen = piece.chosen or '', period = piece.period or '' }) or ''
end

-- Returns an obstacle as a list of one phrase in JSON. common/features/stage5/jobs/once.py reads its values.
local function reason(found)
  local text = string.format(ENGLISH[found.state], found.state == 'closed' and found.note or found.title or '')
  local phrase = { text, IDS[found.state], found.job, found.work, found.run or '', found.title or '', found.note or '',
    params_for_advice(found.piece) }
  return cjson.encode({ phrase })
end

local function permit_key(job, work)
  return Records.key_of(job, 'again:' .. work)
end

local function caller()
  return People.identity(by) or by
end

-- Lets the caller's next start of this work pass.
local function allow_again(job, work, seconds)
  redis.call('SET', permit_key(job, work), caller(), 'EX', seconds)
end

-- Returns whether an item of a backfill has the option `again` (stage5_ops/automation/repairs).
local function is_for_repeat(ticket)
  local id, position = string.match(ticket, '^(%S+) (%d+)$')
  return string.find(hmget(space .. 'repair:' .. id, 'options:' .. position) or '', 'again', 1, true)
end

-- Returns whether a person has chosen to run this work nevertheless, and uses up that choice.
local function is_chosen(found, ticket)
  if ticket then
    return IS_DOUBT[found.state] or found.state == 'outdated' or found.state == 'done' and is_for_repeat(ticket)
  end
  local key = permit_key(found.job, found.work)
  return redis.call('GET', key) == caller() and redis.call('DEL', key) == 1
end

-- Notes a start that was refused. If a schedule has asked for it, the work is owed, whichever run does it.
local function note_refusal(found, piece)
  local record = Records.read_or_new(piece)
  if (piece.otherSuccess or piece.outerState or piece.openInput) and not piece.isOwed then
    -- The doubt comes from another record, and nobody owes this work.
    return
  end
  local is_new_doubt = IS_DOUBT[found.state] and record.state ~= 'unknown' and not Records.is_open(record)
  if is_new_doubt then
    Owing.leave_undone(record, piece, 'unknown')
  end
  -- Only listed work can be closed.
  if is_new_doubt or piece.isOwed and not Owing.is_marked(record, piece) then
    Owing.mark_owed(record, piece)
    Records.put(record)
  end
end

-- Returns the answer for a new task or workflow with a piece that must not be created, else nil.
local function admit(new)
  local piece = cjson.decode(new.piece)
  if is_outdated(piece) then
    return { 'STALE_STATE', new.id }
  end
  local outer = new.parent and hmget(space .. 'task:' .. new.parent, 'workflow')
  local asked_at = outer and Surroundings.of(outer).chosen_at
  local is_asked = new.repair or not new.fired_for or string.find(new.fired_for, '%.run$')
  local found = obstacle(piece, { outer = outer, is_rerun = new.rerunOf, asked_at = asked_at })
  if not found then
    return nil
  elseif is_asked and not outer and is_chosen(found, new.repair) then
    table.insert(new.flat, 'again')
    table.insert(new.flat, by)
    return nil
  end
  note_refusal(found, piece)
  return { 'CONFLICT', new.id, reason(found) }
end

-- The same for a step whose needs are met. A step that gets an approval late asks a second time.
local function admit_step(name, workflow, piece)
  if is_outdated(piece) then
    return 'STALE_STATE'
  end
  local is_second_time = redis.call('ZSCORE', Records.unfinished, piece.job .. ' ' .. piece.id .. ' ' .. name)
  local found = not is_second_time and obstacle(piece, { outer = workflow, asked_at = Surroundings.of(workflow).chosen_at })
  if found then
    note_refusal(found, piece)
    return { 'CONFLICT', reason(found) }
  end
end

-- Returns the names of the runs that the plan of a retry continues. A step asks when it is resolved again.
local function retried_runs(plan)
  local ids = { unpack(plan.ids) }
  for _, follower in ipairs(plan.followers) do
    table.insert(ids, follower.id)
  end
  local names, seen = {}, {}
  for _, id in ipairs(ids) do
    local workflow, is_resolved_again = hmget(space .. 'task:' .. id, 'workflow', 'step')
    if workflow and not seen[workflow] then
      seen[workflow] = true
      table.insert(names, 'workflow:' .. workflow)
    end
    names[#names + 1] = not is_resolved_again and 'task:' .. id or nil
  end
  return names
end

-- Returns whether Python has to compute the piece of a run before its retry (run_store.py).
local function needs_piece(name, piece)
  local job, tracked, workflow, without = hmget(space .. name, 'job', 'tracked', 'workflow', 'noPieceUnder')
  local owner = piece and piece.job or job or tracked and not workflow and string.match(name, ':(.+)%.%d+T%d+Z')
  local is_own_step = workflow and hmget(space .. 'workflow:' .. workflow, 'job') == job
  if not owner or is_own_step then
    return false
  end
  local changed, keying, mode = hmget(Records.key_of(owner), 'changedAt', 'keying', 'mode')
  if changed or piece then
    return changed or is_outdated(piece)
  end
  -- A step has a piece only if the days of its job count.
  return without ~= (keying or '') and not (workflow and (mode or 'last') == 'last')
end

-- Makes a step ask again when it is resolved, so that it can count as done. Returns whether it does.
-- A step that has begun before the days of its job counted has no plan for that.
local function give_plan(name)
  local workflow, job, revision = hmget(space .. name, 'workflow', 'job', 'jobRevision')
  local definition = workflow and job and hmget(space .. 'job:' .. job .. ':revisions', revision)
  return definition and redis.call('HSET', space .. name, 'step', cjson.encode({ named = definition }))
end

-- Returns the answer if a retry is refused, else nil. retry.lua describes a `plan` and a `call`.
local function admit_retry(plan, call)
  for _, name in ipairs(retried_runs(plan)) do
    local text, created, retried = hmget(space .. name, 'piece', 'createdAt', 'workSince')
    local piece = text and cjson.decode(text)
    if needs_piece(name, piece) then
      return 'NEEDS_PIECE'
    end
    local start = { own = name, outer = Surroundings.outer_of(name), asked_at = retried or created }
    local found = piece and obstacle(piece, start)
    if found and is_chosen(found, call.repair) then
      redis.call('HSET', space .. name, 'again', by)
    elseif found and not give_plan(name) then
      local is_bulk = call.bound or not call.together and #call.named > 1
      return is_bulk and 'CONFLICT' or { 'CONFLICT', reason(found) }
    end
  end
end

return {
  is_outdated = is_outdated, obstacle = obstacle, reason = reason, allow_again = allow_again, admit = admit,
  admit_step = admit_step, admit_retry = admit_retry,
}
