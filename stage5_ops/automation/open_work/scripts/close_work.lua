-- close_work: closes open work of a job with a note, or the work of an unfinished run that is about to be cancelled.
-- Returns the ids of the work that it has closed
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local Time = require 'lib.time'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'

-- `chosen` is a JSON list of ids, or '' for all that is listed by default.
local job, note, chosen = unpack(ARGV, 3, 5)

local closed = {}
for _, id in ipairs(chosen == '' and redis.call('ZRANGE', space .. 'work:' .. job .. ':open', 0, -1) or decoded(chosen)) do
  local known = OpenWork.state(job, id)
  local open = known.open or known.running and OpenWork.record_if_cancelled(known.running.run)
  if open then
    WorkRecords.remove_open(job, id)
    WorkRecords.put_settled(job, 'closed', id,
      { by = by, at = Time.stamp, note = note, params = open.params, plannedAt = open.plannedAt,
        schedule = open.schedule, day = open.day, run = open.run, number = open.number })
    LeftOut.note_unstarted_followers(job, open, '')
    closed[#closed + 1] = id
  end
end
return closed
