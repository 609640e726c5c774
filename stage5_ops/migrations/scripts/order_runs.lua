-- order_runs: stores for jobs which of their runs wait for each other.
-- Returns OK
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

-- A request is the id of a job, and its new summary or ''.
local count = (#ARGV - 2) / 2
local function request(n)
  return ARGV[2 * n + 1], ARGV[2 * n + 2]
end

Tools.allow_when_full()
redis.call('SET', space .. 'jobs:migrated', Time.stamp, 'NX')
for n = 1, count do
  local job, summary = request(n)
  redis.call('HDEL', space .. 'job:' .. job, 'openRuns')
  if summary ~= '' then
    redis.call('HSET', space .. 'job:' .. job, 'summary', summary)
  end
  RunOrder.follow_definition(job)
end
return 'OK'
