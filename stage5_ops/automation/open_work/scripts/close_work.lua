-- close_work: closes open work of a job with a note.
-- Returns the ids of the work that was open
local Time = require 'lib.time'
local WorkRecords = require 'stage5.work_records'

-- `chosen` is a JSON list of ids, or '' for all.
local job, note, chosen = unpack(ARGV, 3, 5)

local closed = {}
for _, id in ipairs(chosen == '' and redis.call('ZRANGE', space .. 'work:' .. job .. ':open', 0, -1) or decoded(chosen)) do
  if redis.call('ZSCORE', space .. 'work:' .. job .. ':open', id) then
    WorkRecords.remove_open(job, id)
    WorkRecords.put_settled(job, 'closed', id, { by = by, at = Time.stamp, note = note })
    closed[#closed + 1] = id
  end
end
return closed
