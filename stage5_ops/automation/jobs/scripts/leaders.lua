-- Reads which jobs a job follows.

-- Returns them as a set, given the summary of the job as JSON or a false value.
local function leaders_in(summary)
  local named, leaders = (decoded(summary).after or {}).job, {}
  for _, leader in ipairs(type(named) == 'table' and named or { named }) do
    leaders[leader] = true
  end
  return leaders
end

return { leaders_in = leaders_in }
