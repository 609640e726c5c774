-- owe: gives a record to work that was due. Repeating it changes nothing.
-- Returns OK; STALE_STATE: the job was changed
local Owing = require 'stage5_ops.automation.open_work.scripts.owing'
local Shared = require 'shared'

local all_owed = decoded(ARGV[5]) -- owing.lua describes each.

if not Shared.is_current() then
  return 'STALE_STATE'
end
for _, owed in ipairs(all_owed) do
  Owing.owe(owed)
end
return 'OK'
