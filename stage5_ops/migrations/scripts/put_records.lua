-- put_records: stores those converted records of work that don't exist yet. They come in the order of their runs.
-- Returns OK
local Outcomes = require 'stage5_ops.automation.open_work.scripts.outcomes'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Surroundings = require 'stage5_ops.automation.open_work.scripts.surroundings'
local Tools = require 'lib.tools'

local records = decoded(ARGV[3]) -- `partlyDoneBy` is still a name like pay#4.

local function has_done_a_step(name)
  for _, id in ipairs(Outcomes.task_ids(name)) do
    local status, when, done_by = hmget(space .. 'task:' .. id, 'status', 'when', 'doneBy')
    if status == 'SUCCESS' and (when or 'success') == 'success' and not done_by then
      return true
    end
  end
end

local function partly_done_by(record)
  local number = string.match(record.partlyDoneBy or '', '#(%d+)$')
  if number then
    local name = redis.call('ZRANGEBYSCORE', space .. 'job:' .. record.job .. ':numbers', number, number)[1]
    return { run = name or 'workflow:' .. record.partlyDoneBy, number = tonumber(number) }
  end
  return record.run and Records.mode_of(record.job) ~= 'last' and has_done_a_step(record.run.run) and record.run or nil
end

-- Returns the ended rollbacks of a workflow, each with the steps that it `undoes` between blanks.
local rollbacks = {}
local function rollbacks_of(workflow)
  if not rollbacks[workflow] then
    rollbacks[workflow] = {}
    for _, id in ipairs(Outcomes.task_ids('workflow:' .. workflow)) do
      local undoes, status, at = hmget(space .. 'task:' .. id, 'undoes', 'status', 'updatedAt')
      if undoes and (status == 'SUCCESS' or status == 'FAILED') then
        table.insert(rollbacks[workflow], { undoes = ' ' .. undoes .. ' ', status = status, at = at })
      end
    end
  end
  return rollbacks[workflow]
end

-- Returns the status of a rollback that has undone a step, an item or a child run since this time, if any.
local function rollback_status(name, since)
  local workflow, parent = hmget(space .. name, 'workflow', 'parent')
  if not workflow then
    return parent and rollback_status('task:' .. parent, since)
  end
  local step = string.match(name, '^[^.]+', #('task:' .. workflow .. '.') + 1) or ''
  for _, rollback in ipairs(rollbacks_of(workflow)) do
    if rollback.at >= since and string.find(rollback.undoes, ' ' .. step .. ' ', 1, true) then
      return rollback.status
    end
  end
  return rollback_status('workflow:' .. workflow, since)
end

-- Earlier releases have left such work done. It is not listed, because the run around it is open or was closed.
local function follow_rollback(record)
  local mode = Records.mode_of(record.job)
  local status = mode ~= 'last' and rollback_status(record.success.run, record.decidedAt)
  if status then
    record.owed = status == 'FAILED' and mode == 'once' or nil
    record.state = record.owed and 'unknown' or 'cancelled'
  end
end

Tools.allow_when_full()
for _, record in ipairs(records) do
  if not Records.read(record.job, record.id) then
    record.tick = Records.tick(record.job)
    if Records.is_open(record) then
      record.partlyDoneBy = partly_done_by(record)
      record.canRetry = record.run and not Surroundings.outer_of(record.run.run) or nil
    elseif record.state == 'done' then
      record.partlyDoneBy = nil
      follow_rollback(record)
    end
    Records.put(record)
  end
end
return 'OK'
