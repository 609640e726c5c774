-- note_definitions: completes the rules and the index of the jobs and schedules with these ids. An earlier release may
-- have stored or deleted them.
-- Returns OK
local Tools = require 'lib.tools'
local WorkIndex = require 'stage5_ops.automation.open_work.scripts.work_index'

local ids = { unpack(ARGV, 3) }

Tools.allow_when_full()
for _, id in ipairs(ids) do
  local spec, is_own = hmget(space .. 'schedule:' .. id, 'spec', 'ownedByJob')
  if spec and not is_own then
    WorkIndex.note_schedule(id, spec)
  else
    WorkIndex.refresh(id)
  end
end
return 'OK'
