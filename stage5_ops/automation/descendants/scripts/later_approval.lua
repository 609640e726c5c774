-- later_approval: finds a job that has got an approval since one of its runs was created.
-- Returns the id of the job, or ''
local ApprovalRules = require 'stage5_ops.automation.approvals.scripts.approval_rules'

local count = (#ARGV - 2) / 4
local function request(n)
  local job, revision, created, step = unpack(ARGV, 4 * n - 1, 4 * n + 2)
  return { job = job, revision = revision, created = created, step = step } -- `step` is a name, or ''
end

for n = 1, count do
  local run = request(n)
  if ApprovalRules.rule_since(run.job, run.revision, run.created, run.step) then
    return run.job
  end
end
return ''
