-- wait_for_inputs: moves a start from after:due into the record of its piece, until that has its inputs and no run.
-- Returns OK; SAME: it is no longer due; STALE_STATE: the follower's rule has changed
local Followers = require 'stage5_ops.automation.jobs.flows.scripts.followers'
local Inputs = require 'stage5_ops.automation.open_work.scripts.inputs'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local WorkGate = require 'stage5_ops.automation.open_work.scripts.gate'

local member, piece = ARGV[3], decoded(ARGV[4])

local ended = hmget(space .. 'after:ends', member)
if not ended then
  return 'SAME'
elseif WorkGate.is_outdated(piece) then
  return 'STALE_STATE'
end
local record, made = Inputs.read_or_new(piece), decoded(ended).made or 0
if made >= (record.wanted and record.wanted.made or 0) then
  record.wanted = { member = member, ended = ended, made = made }
end
Inputs.ask_for_check(record)
Records.put(record)
Followers.drop_due_follower(member)
return 'OK'
