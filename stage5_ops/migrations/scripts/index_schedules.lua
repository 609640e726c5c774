-- index_schedules: lists each separate schedule with the job that it names. The arguments are the ids of schedules.
-- Returns OK
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Tools = require 'lib.tools'

Tools.allow_when_full()
for n = 3, #ARGV do
  local id = ARGV[n]
  local spec, overlap, is_own = hmget(space .. 'schedule:' .. id, 'spec', 'overlap', 'ownedByJob')
  redis.call('HDEL', space .. 'schedule:' .. id, 'retriedRuns')
  if not is_own then
    RunOrder.follow_schedule(id, nil, spec, overlap)
  end
end
return 'OK'
