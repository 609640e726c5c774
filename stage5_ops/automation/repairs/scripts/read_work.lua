-- read_work: returns some pieces of work, as far as they are open. Writes nothing.
-- Returns JSON: results of `OpenWork.state`, each with its `job` and `id`, and the `days` and `followers` of the job
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

-- Pairs of the ids of a job and of its work.
local wanted = decoded(ARGV[3])

local states = {}
local followers = {}
for _, pair in ipairs(wanted) do
  local job, id = unpack(pair)
  local open, undone = hmget(space .. 'work:' .. job, 'open:' .. id, 'undone:' .. id)
  local state = (open or undone) and OpenWork.state(job, id)
  if state and state.open then
    followers[job] = followers[job] or LeftOut.owing_followers(job)
    state.job = job
    state.id = id
    state.days = WorkRules.read(WorkRules.owner_named(job)).days
    state.followers = followers[job]
    states[#states + 1] = state
  end
end
return cjson.encode(states)
