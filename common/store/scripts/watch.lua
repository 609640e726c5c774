-- watch: asks for one hint when a task ends, or at its next change or output. lib/watches.lua sends it.
-- Returns the task's status, updatedAt and attempt. A task that has ended or does not exist is not watched.
local Status = require 'lib.status'
local Tools = require 'lib.tools'

-- A watch is "end:<watcher>" or "change:<watcher>".
local task, new_watch = KEYS[8], ARGV[3]

local MOST = 32
local status, updated, attempt, stored = hmget(task, 'status', 'updatedAt', 'attempt', 'watches')
if status and not Status.final[status] then
  local watches = {}
  for watch in string.gmatch(stored or '', '%S+') do
    if watch ~= new_watch then
      watches[#watches + 1] = watch
    end
  end
  watches[#watches + 1] = new_watch
  -- Watchers never remove their watches, so the oldest are dropped. A dropped watcher finds the change by polling.
  local text = table.concat(watches, ' ', math.max(1, #watches - MOST + 1))
  if text ~= stored then
    Tools.skip_disk()
    redis.call('HSET', task, 'watches', text)
  end
end
return { status or false, updated or false, attempt or false }
