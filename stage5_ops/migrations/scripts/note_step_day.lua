-- note_step_day: lets the runs for a day find its open work, which release 0.22.0 or earlier has not recorded by day.
-- Returns OK; NOT_FOUND: the work is not open, or has its day already
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local Tools = require 'lib.tools'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'

-- `done` has the `run`, `number` and `began` of a manual run that has done this day, or is empty.
local job, id, day = unpack(ARGV, 3, 5)
local done = decoded(ARGV[6])

local open = WorkRecords.read(job, 'open', id)
if not open or open.day then
  return 'NOT_FOUND'
end
local owner = { id = job, kind = open.kind }
local of_day = WorkIds.id_at(owner, open.params, day)
if of_day == id then
  return 'NOT_FOUND'
end
Tools.allow_when_full()
local has_own = WorkIds.has_record(owner, of_day)
if not has_own then
  redis.call('HSETNX', space .. 'work:' .. job, 'same:' .. of_day, id)
end
local kept = WorkIds.id_of(owner, open.params, nil, day)
if kept ~= id and WorkRecords.read(job, 'open', kept) and not OpenWork.state(job, id).running then
  -- Two times of one day are one piece of work.
  WorkRecords.remove_open(job, id)
  if open.run and hmget(space .. open.run, 'work') then
    redis.call('HSET', space .. open.run, 'work', kept)
  end
elseif done.run then
  -- The table of days shows that run once.
  done.otherWork = kept ~= id or nil
  done.day = day
  done.params = open.params
  done.plannedAt = open.plannedAt
  done.standsInFor = open.schedule
  done.isDue = false
  WorkRecords.remove_open(job, id)
  WorkRecords.put_settled(job, 'done', id, done)
end
return 'OK'
