-- The state of the runs that schedules have started.
local Status = require 'lib.status'
local Workflows = require 'lib.workflows'

-- Returns whether a run of a schedule, which is a task or a workflow, has not ended. `tasks` and `workflows` are the
-- prefixes of their hashes.
local function run_goes_on(tasks, workflows, run)
  local status = hmget(tasks .. run, 'status')
  if status then
    return not Status.final[status]
  end
  for name in string.gmatch(Workflows.step_names(workflows .. run), '%S+') do
    status = hmget(tasks .. run .. '.' .. name, 'status')
    if status and not Status.final[status] then
      return true
    end
  end
  return false
end

return { run_goes_on = run_goes_on }
