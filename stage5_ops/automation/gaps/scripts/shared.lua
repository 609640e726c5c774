-- What open_left_out and open_gap have in common. `owed` is an Owed (left_out_store.py).
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local Restores = require 'stage5_ops.automation.open_work.scripts.restores'
local Time = require 'lib.time'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local function has_run(run)
  return redis.call('EXISTS', space .. 'task:' .. run.run_id, space .. 'workflow:' .. run.run_id) > 0
end

-- Opens the work of runs that did not start. `judge` gets the state of each piece, its run and its new record, which it
-- completes. It returns whether the work is owed, and else whether its followers may be.
local function open_runs(job, owed, judge)
  local owner = { id = job, kind = owed.kind }
  local restored_at = Restores.restored_at()
  if owed.runs[1] then
    WorkRules.keep(owner)
  end
  for _, run in ipairs(owed.runs) do
    local id = WorkIds.id_of(owner, run.params, run.planned_at, run.day)
    local known = OpenWork.state(job, id, nil, owed.kind)
    local record = { since = Time.stamp, failures = 0, kind = owed.kind, schedule = owed.schedule, createdAt = Time.stamp,
      failedAt = Time.stamp, params = run.params, plannedAt = run.planned_at, day = run.day ~= '' and run.day or nil }
    local is_owed, followers_may_owe = judge(known, run, record)
    if is_owed and (known.counts or known.may_count) then
      if run.planned_at <= restored_at then
        Restores.doubt(owner, record)
      end
      WorkRecords.put_open(job, id, record)
    elseif followers_may_owe and known.counts and known.done then
      -- A person has done the day meanwhile, but a follower may have failed then, or was left out.
      LeftOut.note_unstarted_followers(job, record, '')
    end
  end
end

return { has_run = has_run, open_runs = open_runs }
