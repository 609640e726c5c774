-- read_old_runs: finds the runs of a job that need a piece, and its successes that have no record. Writes nothing.
-- Returns JSON for each: the fields of OldWork (store/work_records/old_work.py), its `status` if it has ended, the old
--         id of its `work`, and its `entry` in works:unfinished
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Status = require 'lib.status'

local job, runs_of_open_records = ARGV[3], { unpack(ARGV, 4) }
local LAST_RUNS = 200
local FIELDS = { 'job', 'jobParams', 'jobNumber', 'jobStartedBy', 'createdAt', 'plannedAt', 'standsInFor', 'stepDay',
  'work', 'workSince', 'piece', 'workflow', 'machine', 'group', 'itemOf', 'unresolved', 'doneBy', 'status', 'agent' }

-- Returns whether a run does the whole work of its job. A step that is not resolved yet gets its piece later.
local function does_work(run)
  local is_own_step = run.workflow and hmget(space .. 'workflow:' .. run.workflow, 'job') == run.job
  local is_part = run.machine or run.group and not run.itemOf or is_own_step
  -- A step with `forEach` succeeds without an agent. Its items are the runs.
  local only_groups = run.workflow and run.status == 'SUCCESS' and (run.agent or '') == ''
  local is_archived = not run.createdAt or run.job and not run.jobParams
  return not (is_part or only_groups or is_archived or run.unresolved or run.doneBy)
end

local function end_of(name, run)
  local workflow = string.match(name, '^workflow:(.*)')
  return workflow and Ends.read_end(workflow) or Status.final[run.status or ''] and run.status or nil
end

local function described(name, run, status, entry)
  local schedule = string.match(run.jobStartedBy or '', '^schedule:(.+)')
  local has_time = run.plannedAt or string.find(name, '%dZ$')
  return cjson.encode({ run = name, number = tonumber(run.jobNumber or 0), params = run.jobParams,
    schedule = schedule, plannedAt = run.plannedAt or run.createdAt, standsInFor = run.standsInFor,
    isDue = has_time and (schedule or not run.job) and not run.standsInFor and true or false, day = run.stepDay,
    began = run.workSince or run.createdAt, status = status, work = run.work, entry = entry })
end

-- Each run that was last seen unfinished or failed has its entry, or true.
local unrecorded = {}
for _, name in ipairs(runs_of_open_records) do
  unrecorded[name] = true
end
for _, entry in ipairs(redis.call('ZRANGEBYLEX', Records.unfinished, '[' .. job .. ' ', '(' .. job .. '!')) do
  unrecorded[string.match(entry, '%S+$')] = entry
end
for _, name in ipairs(redis.call('ZRANGE', space .. 'job:' .. job .. ':runs', -LAST_RUNS, -1)) do
  unrecorded[name] = unrecorded[name] or false
end

local found = {}
for name, seen in pairs(unrecorded) do
  local run = Status.read(name, space .. name, nil, FIELDS)
  if not run.piece and does_work(run) then
    local status = end_of(name, run)
    -- A retry of its workflow may repeat a step. Releases before 0.21.0 have recorded nothing, and have set no `work`.
    local may_repeat = run.workflow and Ends.read_end(run.workflow) ~= 'SUCCESS'
    if status ~= 'SUCCESS' or may_repeat or seen or not run.work then
      table.insert(found, described(name, run, status, seen ~= true and seen or nil))
    end
  end
end
return found
