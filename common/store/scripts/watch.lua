-- watch: asks for one hint when a task ends, or at its next change or output. `wake` in the prelude sends it.
-- KEYS    8 the task's hash
-- ARGV    3 the watch: "end:<watcher>" or "change:<watcher>"
-- Returns the task's status, updatedAt and attempt. A task that has ended or does not exist is not watched.
local Status = require 'lib.status'
local Tools = require 'lib.tools'

local MOST = 32
local found = { fields(KEYS[8], 'status', 'updatedAt', 'attempt', 'watches') }
if found[1] and not Status.final[found[1]] then
  local watches = {}
  for watch in string.gmatch(found[4] or '', '%S+') do
    if watch ~= ARGV[3] then
      watches[#watches + 1] = watch
    end
  end
  watches[#watches + 1] = ARGV[3]
  -- Watchers never remove their watches, so the oldest are dropped. A dropped watcher finds the change by polling.
  local text = table.concat(watches, ' ', math.max(1, #watches - MOST + 1))
  if text ~= found[4] then
    Tools.skip_disk()
    redis.call('HSET', KEYS[8], 'watches', text)
  end
end
return { found[1] or false, found[2] or false, found[3] or false }
