-- Notes when a run begins its piece of work, and calls outcomes.lua in the script that ends it.
-- A run's `name` is its key without the namespace. It gets these fields:
--   work             the id of its piece
--   workSince        when it was last retried
--   workTick         when it began, in the order of its job's decisions
--   workRepeats      it does the work a second time, so its steps may too
--   workProvisional  a schedule will ask for its work again
--   workInputs       how many successes there were when it began, and `workMade` the number of its own (inputs.lua)
--   workOutdated     its work was done before, with an older input
-- The field `tracked` marks the tasks of such runs that have no job.
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Inputs = require 'stage5_ops.automation.open_work.scripts.inputs'
local Outcomes = require 'stage5_ops.automation.open_work.scripts.outcomes'
local Owing = require 'stage5_ops.automation.open_work.scripts.owing'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Status = require 'lib.status'
local Surroundings = require 'stage5_ops.automation.open_work.scripts.surroundings'
local Time = require 'lib.time'

local PLAIN_ID = 'd0000000000000000'

local function entry_of(piece, name)
  return piece.job .. ' ' .. piece.id .. ' ' .. name
end

-- Returns the piece of a plain schedule's run, which has no period and no keys, as JSON.
local function plain_piece(new)
  local schedule = string.match(new.id, '^(.+)%.%d+T%d+Z')
  local time = string.gsub(new.fired_for, '^(%d%d%d%d)(%d%d)(%d%d)T(%d%d)(%d%d)(%d%d)Z.*', '%1-%2-%3T%4:%5:%6.000Z')
  return cjson.encode({ job = schedule, id = PLAIN_ID, schedule = schedule, plannedAt = time, isOwed = true })
end

local function begin(name, text, is_retry)
  local piece, key = cjson.decode(text), space .. name
  -- A step that was built again with a newer revision has lost its fields.
  if redis.call('ZSCORE', Records.unfinished, entry_of(piece, name)) and hmget(key, 'workTick') then
    return
  end
  local record, mode = Records.read_or_new(piece), Records.mode_of(piece.job)
  local outer = Surroundings.outer_of(name)
  local around = outer and Surroundings.of(outer) or {}
  local was_done = Records.MAY_BE_DONE[record.state]
  local is_repeat = was_done and not record.provisional and not piece.passes and not around.repeats
  local is_final = is_repeat or is_retry and record.isOver
  local is_trial = piece.isProvisional or around.is_provisional or piece.mayBeTrial and not around.starts_by_itself
  local is_provisional = mode == 'all' and is_trial and not is_final
  if piece.isOwed and not is_provisional and mode == 'all' and Owing.is_provisional(record) then
    Owing.leave_undone(record, piece, 'waiting')
  end
  if piece.isOwed and mode ~= 'last' then
    Owing.mark_owed(record, piece)
  end
  if mode ~= 'last' then
    Inputs.on_begin(record, name)
  end
  record.within = around.outermost
  record.inputDay = piece.inputDay and piece.inputDay > (record.inputDay or '') and piece.inputDay or record.inputDay
  record.isStep = record.isStep or around.starts_by_itself
  Records.put(record)
  redis.call('ZADD', Records.unfinished, 0, entry_of(piece, name))
  redis.call('HSET', key, 'piece', text, 'work', piece.id, 'workTick', Records.tick(piece.job))
  redis.call('HDEL', key, 'workRepeats', 'workProvisional')
  if was_done or mode == 'last' or piece.repeatsSteps or around.repeats or hmget(key, 'rerunOf') then
    redis.call('HSET', key, 'workRepeats', 1)
  end
  if is_provisional then
    redis.call('HSET', key, 'workProvisional', 1)
  end
end

-- Records the end of a run, once.
local function finish(name, status)
  local text = hmget(space .. name, 'piece')
  local piece = text and cjson.decode(text)
  if piece and redis.call('ZREM', Records.unfinished, entry_of(piece, name)) == 1 then
    Outcomes.record_end(name, piece, status, Surroundings.outer_of(name))
    Inputs.on_end(piece)
  end
end

-- Makes the end of a task call `on_end`.
local function watch(task)
  redis.call('HSET', task.key, 'linked', 1, unpack(task.job and {} or { 'tracked', 1 }))
end

-- Called with a new task that has a job, or is the run of a schedule. A step gets its piece when it is resolved.
local function on_create(task)
  watch(task)
  local text = not task.workflow and (task.piece or task.fired_for and not task.job and plain_piece(task))
  if text then
    begin('task:' .. task.id, text)
  end
end

local function on_create_workflow(workflow)
  if not workflow.job then
    workflow.tracked = true
    redis.call('HSET', workflow.key, 'tracked', 1)
  end
  local text = workflow.piece or workflow.fired_for and not workflow.job and plain_piece(workflow)
  if text then
    begin('workflow:' .. workflow.id, text)
  end
end

local function on_retry(task)
  local names = { task.workflow and 'workflow:' .. task.workflow }
  names[#names + 1] = not task.unresolved and 'task:' .. task.id or nil
  for _, name in pairs(names) do
    local text = name and hmget(space .. name, 'piece')
    if text then
      watch(task)
      begin(name, text, true)
      redis.call('HSET', space .. name, 'workSince', Time.stamp)
    end
  end
end

-- Called with each task that a workflow gets for a further machine. The run is at its work again, as after a retry.
local function on_added_machine(task)
  local piece = decoded(hmget(space .. 'workflow:' .. task.workflow, 'piece'))
  if piece.job and (piece.keying or '') == (hmget(Records.key_of(piece.job), 'keying') or '') then
    on_retry(task)
  end
end

local function on_end(task, status)
  local workflow, undoes = hmget(task.key, 'workflow', 'undoes')
  finish('task:' .. task.id, status)
  if workflow and undoes then
    Outcomes.record_rollback(task, workflow, undoes, status)
  end
  local whole = workflow and Ends.workflow_end(workflow)
  if whole then
    finish('workflow:' .. workflow, whole)
  end
end

-- Removes an entry of works:unfinished if its run is gone, or has ended without `on_end`.
local function check_entry(entry)
  local name = string.match(entry, '%S+$')
  local workflow = string.match(name, '^workflow:(.*)')
  local text, status = hmget(space .. name, 'piece', 'status')
  status = text and (workflow and Ends.read_end(workflow) or Status.final[status or ''] and status)
  if status then
    finish(name, status)
  end
  if (status or not text) and redis.call('ZREM', Records.unfinished, entry) == 1 then
    Records.wake(string.match(entry, '^%S+'))
  end
end

return {
  begin = begin, watch = watch, on_create = on_create, on_create_workflow = on_create_workflow, on_retry = on_retry,
  on_added_machine = on_added_machine, on_end = on_end, check_entry = check_entry,
}
