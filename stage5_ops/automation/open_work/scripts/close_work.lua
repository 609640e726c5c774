-- close_work: closes some work of a job with a note. Work in progress can be closed only once its run is cancelled.
-- Returns {the ids of the work that it has closed, the names of the runs that are in the way}
local Outcomes = require 'stage5_ops.automation.open_work.scripts.outcomes'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Time = require 'lib.time'

-- `pieces` need not have records, so a future day can be closed.
local job, note, pieces = ARGV[3], ARGV[4], decoded(ARGV[5])

local function is_cancelled(name)
  for _, id in ipairs(Outcomes.task_ids(name)) do
    local requested, status, reason = hmget(space .. 'task:' .. id, 'cancelRequested', 'status', 'reason')
    if requested == '1' or status == 'CANCELLED' and reason ~= 'SKIPPED' then
      return true
    end
  end
end

local function run_in_the_way(id)
  for _, name in ipairs(Records.running(job, id)) do
    if not is_cancelled(name) then
      return Records.title_of(job, Records.run_named(name))
    end
  end
end

-- A cancelled repeat opens its work again when it ends.
local function will_reopen(record)
  for _, name in ipairs(Records.running(job, record.id)) do
    if Outcomes.will_decide(name, record) then
      return true
    end
  end
end

local closed, in_the_way = {}, {}
for _, piece in ipairs(pieces) do
  local record = Records.read_or_new(piece)
  local run = run_in_the_way(piece.id)
  if run then
    table.insert(in_the_way, run)
  elseif not Records.is_settled(record) or record.provisional or will_reopen(record) then
    Records.decide(record, 'closed')
    record.closed = { by = by, at = Time.stamp, note = note }
    record.schedule = record.schedule or piece.schedule
    record.owed = Records.mode_of(job) ~= 'last' or nil
    Records.put(record)
    Records.pass_to_followers(record)
    table.insert(closed, piece.id)
  end
end
return { closed, in_the_way }
