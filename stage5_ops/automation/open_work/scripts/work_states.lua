-- work_states: returns what is known of the work of some runs, which need not exist. Writes nothing.
-- Returns JSON, per question: the result of `OpenWork.state`, with its `id`
local OpenWork = require 'stage5.open_work'
local WorkIds = require 'stage5.work_ids'

-- Each has an `owner` and `params` (JSON); and either `scheduledAt`, or the `run` with its `createdAt` and `number`.
local questions = decoded(ARGV[3])

local states = {}
for n, asked in ipairs(questions) do
  local time = asked.run and WorkIds.scheduled_at(asked.run) or asked.scheduledAt
  local id = asked.run and hmget(space .. asked.run, 'work') or WorkIds.id_of(asked.owner, asked.params, time)
  states[n] = OpenWork.state(asked.owner.id, id, asked.run and asked)
  states[n].id = id
end
return cjson.encode(states)
