-- cancel_unstarted: cancels runs, but leaves a whole run alone once any of its tasks has started.
-- A workflow's hash names its steps, so the script builds the keys of the tasks.
-- Returns OK
local Cancel = require 'cancel'
local Runs = require 'stage5_ops.history.runs.scripts.shared'
local Status = require 'lib.status'
local Workflows = require 'lib.workflows'

-- The keys from 8 to 11 and `channels` are those of cancel.lua. The runs follow, named like `task:<id>`.
local channels, names = ARGV[3], { unpack(ARGV, 4) }
local keys, args = { unpack(KEYS, 1, 11) }, { ARGV[1], ARGV[2], channels }

local function add_task(id)
  keys[#keys + 1] = space .. 'task:' .. id
  keys[#keys + 1] = space .. 'task:' .. id .. ':history'
  args[#args + 1] = id
end

-- Only a run that is being retried may have left something to clean up. If none of its tasks has ever run, a step that
-- stayed would only ask for approval again.
local function keeps_clean_ups(run)
  local has_run = false
  for _, state in ipairs(run.tasks) do
    local _, _, has_begun = unpack(state)
    has_run = has_run or has_begun
  end
  return run.retriedBy and (has_run or not run.waitsForApproval)
end

local function add_steps(workflow, run)
  local spared = keeps_clean_ups(run) and 'always' or ''
  for name in string.gmatch(Workflows.step_names(space .. run.run), '%S+') do
    local id = workflow .. '.' .. name
    local status, when = hmget(space .. 'task:' .. id, 'status', 'when')
    if status and not Status.final[status] and when ~= spared then
      add_task(id)
    end
  end
end

local workflows = {}
for _, name in ipairs(names) do
  local run = Runs.read_run(name, 'brief')
  local kind, id = string.match(name, '^(%l+):(.*)')
  if run and run.open and not run.startedAt then
    if kind == 'task' then
      add_task(id)
    else
      add_steps(id, run)
      workflows[#workflows + 1] = space .. run.run
    end
  end
end

if #args > 3 then
  Cancel.run(keys, args)
end
for _, workflow in ipairs(workflows) do
  redis.call('HSET', workflow, 'cancelled', 1)
end
return 'OK'
