-- wanted: returns tasks whose results have to come back from the archive, because others wait for them.
-- It forgets those that nobody waits for any more.
-- Returns per task {id, 1 if its log has to come back too, how many bytes of logs a held task lacks in all}
local Inputs = require 'stage5_ops.history.archive.scripts.inputs'
local Retention = require 'lib.retention'

local wanted, most = KEYS[8], ARGV[3]

local tasks = {}
for _, id in ipairs(redis.call('HRANDFIELD', wanted, most)) do
  local lacking = Inputs.logs_may_leave() and Inputs.pinned_logs()[id]
  if lacking or Retention.awaited(space .. 'task:' .. id) then
    tasks[#tasks + 1] = { id, (lacking or not Inputs.logs_may_leave()) and 1 or 0, lacking or 0 }
  else
    redis.call('HDEL', wanted, id)
  end
end
return tasks
