-- check_again: stores the results of checks that found nothing to report. Repeating it changes nothing.
-- Returns OK
local Shared = require 'shared'

-- `seen` is the time of a check as the caller read it, and `following` that of the next one (ms, '' for none).
-- `json` is the run's changed entry in the list, or ''.
local late, count = Shared.parse_keys(), (#ARGV - 2) / 4
local function request(n)
  local name, seen, following, json = unpack(ARGV, 4 * n - 1, 4 * n + 2)
  return name, seen, following, json
end

for n = 1, count do
  local name, seen, following, json = request(n)
  if Shared.unchanged(late, name, seen) then
    if json ~= '' then
      Shared.list_run(late, name, json)
    end
    Shared.check_at(late, name, following)
  end
end
return 'OK'
