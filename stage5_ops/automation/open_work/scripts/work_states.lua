-- work_states: returns what is known of the work of some runs, which need not exist. Writes nothing.
-- Returns JSON, per question: the result of `OpenWork.state`, with its `id`. With `ifCancelled`, also the `days` and
--         `followers` of its job, and as `open` what stays undone if that run is cancelled
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local WorkIds = require 'stage5_ops.automation.open_work.scripts.work_ids'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

-- Each has an `owner`, `params` (JSON) and the `day` of its steps or ''. It also has either `scheduledAt`, or the `run`
-- with its `createdAt` and `number`.
local questions = decoded(ARGV[3])

local states = {}
for n, asked in ipairs(questions) do
  local owner = asked.owner
  local id = asked.run and WorkIds.of_run(owner, asked.run, asked.params, asked.day)
    or WorkIds.id_of(owner, asked.params, asked.scheduledAt, asked.day)
  local state = OpenWork.state(owner.id, id, asked.run and asked, owner.kind)
  state.id = id
  if asked.ifCancelled then
    state.open = OpenWork.record_if_cancelled(asked.run) or state.open and state.open.run == asked.run and state.open or nil
    state.days = WorkRules.read(owner).days
    state.followers = LeftOut.owing_followers(owner.id)
  end
  states[n] = state
end
return cjson.encode(states)
