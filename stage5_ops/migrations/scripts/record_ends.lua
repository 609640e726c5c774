-- record_ends: records the ends of runs that releases without records of open work have stored.
-- Returns OK
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local Tools = require 'lib.tools'

-- `kind` is `entries` for members of works:unfinished, or `jobs` for the ids of jobs with open work.
local kind, names = ARGV[3], { unpack(ARGV, 4) }

Tools.allow_when_full()
for _, name in ipairs(names) do
  if kind == 'entries' then
    OpenWork.check_entry(name)
  else
    OpenWork.record_untracked_successes(name)
  end
end
return 'OK'
