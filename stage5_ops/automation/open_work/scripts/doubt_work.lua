-- doubt_work: makes work unknown that was not done in the restored backup, because the old system may have done it since.
-- Repeating it changes nothing.
-- Returns the ids of its runs from the backup that have no task at work. The caller cancels them
local Inputs = require 'stage5_ops.automation.open_work.scripts.inputs'
local Outcomes = require 'stage5_ops.automation.open_work.scripts.outcomes'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Restores = require 'stage5_ops.automation.open_work.scripts.restores'

local job, ids = ARGV[3], { unpack(ARGV, 4) }
local restored_at = Restores.restored_at()

local function is_at_work(name)
  for _, id in ipairs(Outcomes.task_ids(name)) do
    if hmget(space .. 'task:' .. id, 'status') == 'RUNNING' then
      return true
    end
  end
end

local function is_from_backup(name)
  local created, retried = hmget(space .. name, 'createdAt', 'workSince')
  return created and (retried or created) <= restored_at
end

-- A person may have run or closed it during the hold. The result of a run from the backup may have been stored then.
local function is_undone_in_backup(record, runs)
  if record.doubtedAt == restored_at then
    return false
  elseif record.decidedAt <= restored_at then
    return runs[1] or record.owed and not Records.is_settled(record)
  end
  return Records.is_open(record) and record.run and is_from_backup(record.run.run)
end

local function runs_from_backup(id)
  local names = {}
  for _, name in ipairs(Records.running(job, id)) do
    names[#names + 1] = is_from_backup(name) and name or nil
  end
  return names
end

local idle = {}
for _, id in ipairs(ids) do
  local record, runs = Records.read(job, id), runs_from_backup(id)
  if record and is_undone_in_backup(record, runs) then
    Records.decide(record, 'unknown')
    record.owed, record.doubtedAt = true, restored_at
    record.made, record.wanted = Inputs.count_success(), nil
    if runs[1] then
      local workflow, parent = hmget(space .. runs[1], 'workflow', 'parent')
      record.run, record.canRetry = Records.run_named(runs[1]), not (workflow or parent) or nil
    end
    Records.put(record)
  end
  for _, name in ipairs(runs) do
    idle[#idle + 1] = not is_at_work(name) and string.match(name, ':(.*)') or nil
  end
end
return idle
