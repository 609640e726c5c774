-- A run fails at its end if a step with `onEach` has run without a machine that was expected. The lines 'agent-left-out'
-- in the workflow's field `warnings` name those steps as `required`, until the machine is added.

-- Returns a function that tells for the name of a task whether its step lacks a machine. `warnings` is that field.
local function lacks_machine(warnings)
  local steps = {}
  for line in string.gmatch(string.find(warnings or '', '"required"', 1, true) and warnings or '', '[^\n]+') do
    for _, step in ipairs(decoded(line).required or {}) do
      steps[step] = true
    end
  end
  return function(name)
    return next(steps) ~= nil and steps[string.match(name, '^[^.]*')] == true
  end
end

return { lacks_machine = lacks_machine }
