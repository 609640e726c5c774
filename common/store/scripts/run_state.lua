-- Included after the prelude in due and fire.
-- Defines run_goes_on

-- Returns whether a run of a schedule, which is a task or a workflow, has not ended. `tasks` and `workflows` are the
-- prefixes of their hashes.
local function run_goes_on(tasks, workflows, run)
  local status = fields(tasks .. run, 'status')[1]
  if status then
    return not final[status]
  end
  for name in string.gmatch(stage5.step_names(workflows .. run), '%S+') do
    status = fields(tasks .. run .. '.' .. name, 'status')[1]
    if status and not final[status] then
      return true
    end
  end
  return false
end

