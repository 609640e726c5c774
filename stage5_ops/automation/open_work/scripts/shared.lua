-- What the scripts of an update have in common. Their first own arguments are a job, and its count of `changes` as the
-- caller has read it.
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Tools = require 'lib.tools'

-- Returns whether the caller may go on. An update also works in a full store, because no run can start without it.
local function is_current()
  if (hmget(Records.key_of(ARGV[3]), 'changes') or '') ~= ARGV[4] then
    return false
  end
  Tools.allow_when_full()
  return true
end

return { is_current = is_current }
