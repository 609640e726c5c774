-- clean_up: forgets the runs of removed jobs, and the open work that a changed `repair` has settled. Each call checks
-- one batch.
-- Returns OK
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'

local round = tonumber(ARGV[3]) -- It counts the calls, and so chooses the batch.

local function batch_of(key, size)
  local batches = math.max(1, math.ceil(redis.call('ZCARD', key) / size))
  local first = round % batches * size
  return redis.call('ZRANGE', key, first, first + size - 1)
end

for _, entry in ipairs(batch_of(space .. 'works:unfinished', 200)) do
  OpenWork.check_entry(entry)
end
for _, list in ipairs({ 'works:open', 'works:undone' }) do
  for _, job in ipairs(batch_of(space .. list, 10)) do
    OpenWork.sweep(job, 'open')
    OpenWork.sweep(job, 'undone')
  end
end
return 'OK'
