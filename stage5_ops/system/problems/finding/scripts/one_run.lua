-- one_run: checks whether tasks all belong to the same outermost run. It writes nothing.
-- Returns 1 or 0
local Nesting = require 'stage5_ops.base.store.scripts.nesting'

-- The script builds the keys of the tasks, and those of the runs around them.
local count = #ARGV - 2
local function task_id(n) return ARGV[2 + n] end

local first = Nesting.nesting_of(task_id(1))
for n = 1, count do
  local nesting = Nesting.nesting_of(task_id(n))
  if not nesting or nesting.run ~= first.run then
    return 0
  end
end
return 1
