-- check_again: stores the results of checks that found nothing to report. Repeating it changes nothing.
-- KEYS    8-12 as in shared.lua
-- ARGV    from 3 on, per check: name, its time as the caller read it, the time of the next one (ms, '' for none),
--         the run's changed entry in the list as JSON, or ''
-- Returns OK
local Shared = require 'shared'

for at = 3, #ARGV, 4 do
  local name, seen, following, json = unpack(ARGV, at, at + 3)
  if Shared.unchanged(name, seen) then
    if json ~= '' then
      Shared.list_run(name, json)
    end
    Shared.check_at(name, following)
  end
end
return 'OK'
