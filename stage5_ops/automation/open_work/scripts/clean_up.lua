-- clean_up: checks one batch of the unfinished runs, because a run can be deleted or damaged before it ends.
-- Returns OK
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local WorkRuns = require 'stage5_ops.automation.open_work.scripts.work_runs'

local BATCH = 200
local round = tonumber(ARGV[3]) -- It counts the calls, and so chooses the batch.

local batches = math.max(1, math.ceil(redis.call('ZCARD', Records.unfinished) / BATCH))
local first = round % batches * BATCH
for _, entry in ipairs(redis.call('ZRANGE', Records.unfinished, first, first + BATCH - 1)) do
  WorkRuns.check_entry(entry)
end
return 'OK'
