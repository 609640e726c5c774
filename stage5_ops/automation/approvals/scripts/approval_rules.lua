-- Which approval a task needs now, and who may not give it. approvals.lua has the requests.
local HandBack = require 'stage5_ops.base.store.scripts.hand_back'
local People = require 'stage5_ops.base.store.scripts.people'
local Queue = require 'lib.queue'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Trust = require 'stage5_ops.base.store.scripts.trust'

-- Records in a task's approval who has scheduled its run, and who wrote its jobs and workflow. They can't approve it.
local function note_people(task)
  local text, workflow, scheduled_by = hmget(task, 'approval', 'workflow', 'scheduledBy')
  local approval, whole = decoded(text), workflow and space .. 'workflow:' .. workflow
  local lineage = decoded(hmget(whole or task, 'lineage'))
  approval.writtenBy = People.union(approval.writtenBy or {}, decoded(whole and hmget(whole, 'writtenBy')),
    { People.author_of(task) }, { whole and People.author_of(whole) or nil }, lineage.authors or {})
  -- Runs of 0.5.0 have no field `scheduledBy`.
  local schedulers = approval.scheduledBy or scheduled_by and decoded(scheduled_by) or People.schedulers_of(task)
  approval.scheduledBy = People.union(schedulers or {}, lineage.askers or {})
  redis.call('HSET', task, 'approval', cjson.encode(approval))
end

-- Returns the rule of a job, if it has an approval and has changed since a run of this revision was created.
-- With the name of a `step`, returns nil if the job has that step, and it needs no approval.
local function rule_since(job, revision, created, step)
  if not job then
    return
  end
  local current, text, updated = hmget(space .. 'job:' .. job, 'revision', 'summary', 'updatedAt')
  -- After a restore, a number can be used again while the archive has runs of it.
  if current == revision and (updated or '') <= (created or '') then
    return
  end
  local summary = decoded(text)
  if not summary.approval then
    -- A removed job keeps its last rule, also if an operator has taken its id since.
    local removed = decoded(hmget(space .. 'jobs:approvals', job))
    summary = (tonumber(revision) or 0) < (removed.revision or 0) and removed or summary
  end
  return not (step and (summary.freeSteps or {})[step]) and summary.approval or nil
end

-- Like rule_since, for the task or workflow with the key `run`.
local function newer_rule(run, step)
  local job, revision, created, built = hmget(run, 'job', 'jobRevision', 'createdAt', 'builtAt')
  return rule_since(job, revision, built or created, step)
end

-- Returns how strict a rule is: 0 without one, 1 if an operator may decide, and 2 if only an admin may.
local function strictness(rule)
  return not (rule and rule.role) and 0 or rule.role == 'operator' and 1 or 2
end

-- Returns the name that a task has in the definition of its workflow. Shards and items have that of their step.
local function step_name(id, workflow)
  return workflow and string.match(string.sub(id, #workflow + 2), '^[^.]*')
end

-- Returns the rule that a child run inherits: the strictest one of the steps around it, and of their jobs as they are
-- now. Also returns whether one of these jobs now needs an approval that the steps did not get, and the work
-- that was approved for the nearest step.
local function inherited_rule(workflow)
  local rule, given, lacking, seen, work = nil, 0, false, {}, nil
  local step = workflow and hmget(space .. 'workflow:' .. workflow, 'parent')
  while step and not seen[step] do
    local text, outer = hmget(space .. 'task:' .. step, 'approval', 'workflow')
    local had, newer = decoded(text), outer and newer_rule(space .. 'workflow:' .. outer, step_name(step, outer))
    given = math.max(given, had.state == 'approved' and strictness(had) or 0)
    work = work or had.state == 'approved' and had.work or nil
    lacking = lacking or strictness(newer) > given
    for _, found in ipairs({ had, newer or nil }) do
      if strictness(found) > strictness(rule) then
        rule = { role = found.role, within = found.within, behindGate = not rule or rule.behindGate }
      end
      if found.role and not found.behindGate then
        rule.behindGate = nil
      end
    end
    seen[step] = true
    step = outer and hmget(space .. 'workflow:' .. outer, 'parent')
  end
  return rule, lacking, work
end

-- Called with a new task that has its own approval. In a child run, that can't lower the role of the runs around it.
local function inherit_role(task, workflow)
  if strictness((inherited_rule(workflow))) == 2 then
    local approval = decoded(hmget(task, 'approval'))
    approval.role = 'admin'
    redis.call('HSET', task, 'approval', cjson.encode(approval))
  end
end

-- Returns the strictest of the rule that a task had (`text`), those that its jobs have now, and the one that its run
-- inherits; nil if it needs no approval. The approval of a step covers its child run, except for a task that was
-- `retried_alone`, without that step. `gate` is its rule from gates.lua; `behindGate` says that it has no other one.
local function present_rule(task, workflow, text, step, retried_alone, gate)
  local own, whole = newer_rule(task, step), workflow and newer_rule(space .. 'workflow:' .. workflow, step)
  local inherited, lacking, work = inherited_rule(workflow)
  local covered = not (text or own or whole or lacking)
  whole = whole or (lacking or retried_alone) and inherited
  local rule = text and decoded(text) or whole or own or gate
  if not rule then
    return
  end
  -- Not from `text`, which can be the rule of the task for another machine.
  local before = text and decoded(hmget(task, 'approval')) or {}
  local admin = math.max(strictness(own), strictness(whole), strictness(inherited), strictness(gate)) == 2
  return { within = rule.within, role = admin and 'admin' or rule.role,
    behindGate = not own and (whole or rule).behindGate and rule.behindGate or nil,
    scope = not text and (whole and 'workflow' or hmget(task, 'itemOf') and 'shards') or rule.scope,
    work = covered and work or before.state ~= 'rejected' and before.work or nil,
    scheduledBy = rule.scheduledBy, writtenBy = rule.writtenBy, retriedBy = hmget(task, 'retriedBy') or rule.retriedBy }
end

-- Returns the present rule of a task that has not started, if that is stricter than the one that the task has.
local function stricter_rule(id)
  local task = space .. 'task:' .. id
  local started, text, job, workflow = hmget(task, 'startedAt', 'approval', 'job', 'workflow')
  local rule = job and not started and present_rule(task, workflow, text, step_name(id, workflow))
  return strictness(rule) > strictness(decoded(text)) and rule
end

-- Makes a task unapproved under this rule.
local function require_approval(task, rule)
  redis.call('HSET', task, 'unapproved', 1, 'linked', 1, 'stage5', 1, 'approval', cjson.encode(rule))
  note_people(task)
end

-- Gives a task that has not started the approval that its job has got meanwhile. Returns whether it needs that. The
-- other steps of its workflow get it too, so that one decision is for all.
local function follow_present_rule(id)
  local workflow = hmget(space .. 'task:' .. id, 'workflow')
  local function follow(task_id)
    local task = space .. 'task:' .. task_id
    local status, text, job, attempt = hmget(task, 'status', 'approval', 'job', 'attempt')
    local rule = status == 'PENDING' and stricter_rule(task_id)
    if rule then
      require_approval(task, rule)
      -- For the history checker: the last attempt that needed no approval.
      redis.call('HSETNX', task, 'approvalAfter', text and 0 or attempt or 0)
      Trust.guard_input(task, workflow, job)
      -- It may already have values that it must not get any more.
      Steps.resolve_again(task)
    end
    return rule
  end
  local needed = follow(id)
  for name in string.gmatch(needed and workflow and hmget(space .. 'workflow:' .. workflow, 'tasks') or '', '%S+') do
    follow(workflow .. '.' .. name)
  end
  return needed
end

-- Takes an assigned task back from its agent if it needs an approval that it did not need at its assignment. Returns
-- whether it does.
local function take_back_for_approval(id, in_flight)
  if not stricter_rule(id) then
    return false
  end
  if HandBack.take_back(id, in_flight, 'UNAPPROVED') then
    follow_present_rule(id)
    Queue.enqueue(space .. 'queue:delayed', nil, nil, id, Time.iso(Time.now + 1))
  end
  return true
end

-- Returns whether a task that was in the queue still needs an approval. `promote` then handles it.
local function keeps_waiting(id, unapproved)
  unapproved = unapproved or follow_present_rule(id)
  return unapproved and redis.call('ZADD', space .. 'queue:delayed', Time.now, id)
end

return {
  note_people = note_people, rule_since = rule_since, strictness = strictness, step_name = step_name,
  inherit_role = inherit_role, present_rule = present_rule, require_approval = require_approval,
  take_back_for_approval = take_back_for_approval, keeps_waiting = keeps_waiting,
}
