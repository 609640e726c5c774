-- note_inputs: tells pieces of a follower that their inputs have changed. Repeating it only repeats their check.
-- Returns OK; STALE_STATE: the follower was changed
local Inputs = require 'stage5_ops.automation.open_work.scripts.inputs'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Shared = require 'shared'

-- Each has the follower's `piece`, and can have:
--   made      the newest success of the input
--   member    the member of after:due with which that success starts the follower
--   follower  how a repair starts it. With this, the piece is owed
local changes = decoded(ARGV[5])

if not Shared.is_current() then
  return 'STALE_STATE'
end
for _, change in ipairs(changes) do
  local piece = change.piece
  local record = change.follower and Inputs.read_or_new(piece) or Records.read(piece.job, piece.id)
  if record then
    local list_before, made_before = record.list, record.made
    record.newestInput = math.max(record.newestInput or 0, change.made or 0)
    Inputs.outdate_if_stale(record)
    if change.follower then
      record.owed = true
      record.schedule = record.schedule or piece.schedule
      record.follower = not Records.is_settled(record) and (record.follower or change.follower) or nil
    end
    if change.member and redis.call('ZSCORE', space .. 'after:due', change.member) then
      record.dueStart = change.member
    end
    Inputs.ask_for_check(record)
    Records.write(record)
    if record.list ~= list_before or record.made ~= made_before then
      Records.note_change(piece.job, piece.id)
    end
  end
end
return 'OK'
