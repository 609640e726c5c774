-- move_records: gives records and their unfinished runs the ids of a new rule. No run starts until put_rule.
-- Returns OK; STALE_STATE: the job was changed, or its new rule is stored already
local Moving = require 'stage5_ops.automation.open_work.scripts.moving'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Shared = require 'shared'

-- Each move has the id that it is `from`, its new `piece`, and whether the new rule `hasOnce`.
local job, moves = ARGV[3], decoded(ARGV[5])
local WITHOUT_RUN = { waiting = true, missed = true, paused = true, ['schedule-paused'] = true, ['schedule-changed'] = true }

if not (hmget(Records.key_of(job), 'changedAt') and Shared.is_current()) then
  return 'STALE_STATE'
end
redis.call('HSET', Records.key_of(job), 'keying', 'moving')
for _, move in ipairs(moves) do
  local record = Records.read(job, move.from)
  if record and record.keying ~= move.piece.keying then
    if move.hasOnce and record.success and WITHOUT_RUN[record.state] then
      -- A trial has done this work, and with `once` that counts.
      Records.decide(record, 'done', record.tick)
      record.run = record.success
      Records.pass_to_followers(record)
    end
    Moving.move(record, move.piece)
  end
end
return 'OK'
