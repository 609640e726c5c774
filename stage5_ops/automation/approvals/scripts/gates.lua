-- A gate is a step that was approved, or that has an approval in a child run. The steps behind it need no approval at
-- first. If a person lets them run again, the first of them ask under the gate's rule.
local ApprovalRules = require 'stage5_ops.automation.approvals.scripts.approval_rules'

-- The ids of the tasks that this call sets to PENDING. The caller adds them before it asks for their rules.
local again = {}

local function stricter(rule, other)
  return ApprovalRules.strictness(other) > ApprovalRules.strictness(rule) and other or rule
end

-- Returns the strictest rules in a workflow's `decisions` (decide.lua): that of `any` step, of each of its `steps`, and
-- of those steps that were approved as a `whole`.
local decisions = {}
local function approved_in(workflow)
  if not decisions[workflow] then
    local found = { steps = {}, whole = {} }
    for line in string.gmatch(hmget(space .. 'workflow:' .. workflow, 'decisions') or '', '[^\n]+') do
      local made = decoded(line)
      -- Decisions from before 0.16.0 have no rule, and their child runs may have left Redis.
      local rule = made.rule or made.workflowId ~= workflow and { role = 'admin', within = 86400 }
      if made.state == 'approved' then
        local step = string.match(made.step, '^[^ /]*')
        found.any, found.steps[step] = stricter(found.any, rule), stricter(found.steps[step], rule)
        found.whole[step] = stricter(found.whole[step], made.workflowId ~= workflow and not made.step:find('/') and rule)
      end
    end
    decisions[workflow] = found
  end
  return decisions[workflow]
end

-- Returns the rule under which a task has to ask, or nil. A rollback or alarm follows the work that it waits for.
local function uncovered(before, when, reached)
  local follows = before.waits and (when == 'failure' or reached)
  return not follows and ApprovalRules.strictness(before.gate) > ApprovalRules.strictness(before.asks) and before.gate or nil
end

-- Describes all that a field `needs` leads to: the strictest `gate`, the strictest rule under which one of those tasks
-- `asks` before they can succeed, and whether one `waits`. Shards have the same field, so it is examined once.
local examined = {}
local function examine(needs, workflow)
  if not needs or examined[needs] then
    return examined[needs] or {}
  end
  local found, approved = {}, approved_in(workflow)
  examined[needs] = found
  for _, id in ipairs(decoded(needs)) do
    local status, its_needs, text, unapproved, job, when, may_fail, plan = hmget(space .. 'task:' .. id,
      'status', 'needs', 'approval', 'unapproved', 'job', 'when', 'allowFailure', 'step')
    local before, own, step = examine(its_needs, workflow), decoded(text), ApprovalRules.step_name(id, workflow)
    local gate = stricter(approved.steps[step], own.state == 'approved' and own or not status and approved.any)
    found.gate = stricter(found.gate, stricter(gate, before.gate))
    if again[id] or status == 'PENDING' then
      found.waits = true
      if (when or 'success') == 'success' then
        local asks = again[id] and job and stricter(stricter(own, before.gate), approved.whole[step]) or unapproved and own
        local is_optional = may_fail or string.find(plan or '', '"onlyIf":', 1, true)
        found.asks = stricter(found.asks, stricter(before.asks, not is_optional and asks))
      end
    end
  end
  return found
end

-- Returns the rule that gates give to a task of a workflow that runs again, or nil. If it is retried `alone`, without
-- the step of its child run, the gates of the runs around it count too.
local function rule_for(task, workflow, alone)
  local id, needs, when, reached = hmget(task, 'taskId', 'needs', 'when', 'reached')
  local rule = uncovered(examine(needs, workflow), when, reached)
  local scope, seen = string.find(id, '.', #workflow + 2, true) and 'shards' or 'task', {}
  local step = alone and hmget(space .. 'workflow:' .. workflow, 'parent')
  while step and not seen[step] do
    local its_needs, outer = hmget(space .. 'task:' .. step, 'needs', 'workflow')
    local gate = examine(its_needs, outer).gate
    rule, scope, seen[step] = stricter(rule, gate), gate and 'workflow' or scope, true
    step = outer and hmget(space .. 'workflow:' .. outer, 'parent')
  end
  return rule and { role = rule.role, within = rule.within, scope = scope, behindGate = true }
end

-- Returns whether a task that runs again can only start after the work before it, which asks for the decision.
local function is_covered(task, workflow)
  local needs, when = hmget(task, 'needs', 'when')
  local before = examine(needs, workflow)
  return when == 'failure' and before.waits or (when or 'success') == 'success' and before.asks
end

-- Called with the plan of a retry (retry.lua) before its first task is reopened.
local function note_plan(plan)
  for n = 1, #plan.ids + #plan.followers do
    again[plan.ids[n] or plan.followers[n - #plan.ids].id] = true
  end
end

return { again = again, note_plan = note_plan, rule_for = rule_for, is_covered = is_covered }
