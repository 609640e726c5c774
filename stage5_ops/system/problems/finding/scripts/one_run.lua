-- one_run: checks whether tasks all belong to the same outermost run. It writes nothing.
-- ARGV    from 3 on: the ids of the tasks. The script builds their keys, and those of the runs around them.
-- Returns 1 or 0
local Nesting = require 'stage5.nesting'

local first = Nesting.nesting_of(ARGV[3])
for at = 3, #ARGV do
  local nesting = Nesting.nesting_of(ARGV[at])
  if not nesting or nesting.run ~= first.run then
    return 0
  end
end
return 1
