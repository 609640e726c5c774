-- later_approval: finds a job that has got an approval since one of its runs was created.
-- KEYS    none of its own; it builds those of the jobs
-- ARGV    per run: job, revision, when the run was created, the name of a step or ''
-- Returns the id of the job, or ''
local ApprovalRules = require 'stage5.approval_rules'

for at = 3, #ARGV, 4 do
  if ApprovalRules.rule_since(unpack(ARGV, at, at + 3)) then
    return ARGV[at]
  end
end
return ''
