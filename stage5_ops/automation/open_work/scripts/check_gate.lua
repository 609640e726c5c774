-- check_gate: returns why the gate would refuse new runs with these pieces. Writes nothing.
-- Returns for each a list of phrases in JSON, or ''
local Gate = require 'stage5_ops.automation.open_work.scripts.gate'

local refusals = {}
for n, text in ipairs({ unpack(ARGV, 3) }) do
  local found = Gate.obstacle(cjson.decode(text), {})
  refusals[n] = found and Gate.reason(found) or ''
end
return refusals
