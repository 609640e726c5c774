-- doubt_work: marks the work of a job that was not done in the restored backup, because the old system may have done it
-- since. With `once`, that includes its unfinished runs. Repeating it changes nothing.
-- Returns the ids of those runs that have no task at work. The caller cancels them
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'
local Restores = require 'stage5_ops.automation.open_work.scripts.restores'
local Time = require 'lib.time'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'
local Workflows = require 'lib.workflows'

local job = ARGV[3]

local owner = WorkRules.owner_named(job)
local has_once = WorkRules.read(owner).once
local restored_at = Restores.restored_at()

local function doubt(id, record)
  Restores.doubt(owner, record)
  if has_once then
    -- That stops the repairs which were under way in the backup.
    record.failedAt = Time.stamp
  end
  WorkRecords.put_open(job, id, record)
end

local function is_at_work(name)
  local id = Repairs.id_of(name)
  local ids = { id }
  for step in string.gmatch(Workflows.step_names(space .. 'workflow:' .. id), '%S+') do
    ids[#ids + 1] = id .. '.' .. step
  end
  for _, task in ipairs(ids) do
    if hmget(space .. 'task:' .. task, 'status') == 'RUNNING' then
      return true
    end
  end
end

local function is_unchosen_and_unknown(name, id)
  local again, repair = hmget(space .. name, 'again', 'repair')
  local open = WorkRecords.read(job, 'open', id)
  return open and open.reason == 'unknown' and not (again or repair) and Repairs.goes_on(Repairs.id_of(name))
end

for _, list in ipairs({ 'open', 'undone' }) do
  for _, id in ipairs(redis.call('ZRANGE', space .. 'work:' .. job .. ':' .. list, 0, -1)) do
    local open = OpenWork.state(job, id).open
    if open and open.doubtedAt ~= restored_at and open.since <= restored_at then
      doubt(id, open)
    end
  end
end

local waiting = {}
local unfinished = has_once and redis.call('ZRANGEBYLEX', space .. 'works:unfinished', '[' .. job .. ' ', '(' .. job .. '!')
for _, entry in ipairs(unfinished or {}) do
  local id, name = string.match(entry, ' (%S+) (%S+)$')
  local created, retried, params, number = hmget(space .. name, 'createdAt', 'workSince', 'jobParams', 'jobNumber')
  if created and (retried or created) <= restored_at and Repairs.goes_on(Repairs.id_of(name)) then
    local record = WorkIds.origin_of(name)
    record.schedule = record.schedule or WorkIds.stands_in_for(name) or ''
    record.plannedAt = record.plannedAt or created
    record.run = name
    record.number = tonumber(number or 0)
    record.params = params or nil
    record.kind = owner.kind
    record.createdAt = created
    record.since = Time.stamp
    record.failures = 0
    -- A person may have closed it during the hold.
    if not OpenWork.state(job, id).closed then
      doubt(id, record)
    end
    waiting[#waiting + 1] = not is_at_work(name) and Repairs.id_of(name) or nil
  elseif created and is_unchosen_and_unknown(name, id) then
    -- It was started during the hold, before its day was listed.
    waiting[#waiting + 1] = Repairs.id_of(name)
  end
end
return waiting
