-- Tasks that wait for an approval (stage5_ops/automation/approvals).
-- No script gives a task to an agent while it has the field `unapproved`. Its field `approval` is JSON with the rule
-- (role, within, scope) and the `state` of the current request. Its `work` is what a second person has approved.

-- Returns the prefix that the ids of a request's tasks have. Without one, the request is for this task alone.
local function approval_prefix(id, workflow, scope)
  return workflow and (scope == 'workflow' and workflow .. '.' or scope == 'shards' and string.match(id, '^(.*%.)%d+$'))
end

-- Returns the unapproved PENDING tasks that share a request with this one, each as {id, key, approval, whether it still
-- waits for other tasks}.
local function approval_members(id, scope)
  local workflow = fields(space .. 'task:' .. id, 'workflow')[1]
  local prefix, ids, members = approval_prefix(id, workflow, scope), { id }, {}
  for name in string.gmatch(prefix and fields(space .. 'workflow:' .. workflow, 'tasks')[1] or '', '%S+') do
    local other = workflow .. '.' .. name
    if other ~= id and string.sub(other, 1, #prefix) == prefix then
      ids[#ids + 1] = other
    end
  end
  for _, one in ipairs(ids) do
    local task = space .. 'task:' .. one
    local found = fields(task, 'status', 'unapproved', 'approval', 'waitsFor')
    local approval = decoded(found[3])
    if found[1] == 'PENDING' and found[2] and approval.scope == scope then
      members[#members + 1] = { id = one, task = task, approval = approval, needs = found[4] }
    end
  end
  return members
end

-- Stores a task's approval with a history entry, and wakes those who watch the task.
local function note_approval(id, task, approval, verb, detail)
  local attempt, watches = unpack(fields(task, 'attempt', 'watches'), 1, 2)
  redis.call('HSET', task, 'approval', cjson.encode(approval), 'updatedAt', stamp)
  redis.call('RPUSH', task .. ':history', entry(verb, 'PENDING', 'PENDING', attempt, detail))
  if watches then
    wake(id, task, watches)
  end
end

-- Ends a PENDING task whose request was rejected or has expired.
local function end_unapproved(id, task, approval)
  local status, attempt, watches = unpack(fields(task, 'status', 'attempt', 'watches'), 1, 3)
  if status ~= 'PENDING' then
    -- The end of an earlier task of its request has stopped its group.
    return
  end
  redis.call('ZREM', space .. 'queue:pending', id)
  redis.call('ZREM', space .. 'queue:delayed', id)
  if approval.state == 'expired' then
    redis.call('HSET', task, 'expiresAt', approval['until'])
    expire(id, task, task .. ':history', 'PENDING', attempt, approval['until'], 'nobody approved it by ')
    return
  end
  local comment = approval.comment
  move(id, task, 'PENDING', 'CANCELLED', 'reason', 'CANCELLED', 'finishedAt', stamp,
    'error', 'rejected by ' .. approval.decidedBy .. (comment and ': ' .. comment or ''))
  redis.call('RPUSH', task .. ':history', entry('reject', 'PENDING', 'CANCELLED', attempt, ',"reason":"CANCELLED"'
    .. ',"decidedBy":' .. cjson.encode(approval.decidedBy) .. (comment and ',"comment":' .. cjson.encode(comment) or '')))
  settle(task, id, 'CANCELLED')
  if watches then
    wake(id, task, watches, true)
  end
end

-- Closes a request as 'rejected' or 'expired'; `outcome` has the new members of each approval. Tasks that still wait
-- for others are only marked: most are skipped, and a retry brings them back like any skipped task.
local function close_request(members, outcome)
  for _, member in ipairs(members) do
    for name, value in pairs(outcome) do
      member.approval[name] = value
    end
    redis.call('HSET', member.task, 'approval', cjson.encode(member.approval))
    if not member.needs then
      end_unapproved(member.id, member.task, member.approval)
    end
  end
end

-- Returns the approval of a task that waits in the open request of this one's workflow or shards, or nil. The workflow
-- remembers such a task, so that 1,000 shards need not each look through all.
local function open_request(id, scope)
  local workflow = fields(space .. 'task:' .. id, 'workflow')[1]
  local prefix = approval_prefix(id, workflow, scope)
  if not prefix then
    return
  end
  local key, field = space .. 'workflow:' .. workflow, 'approval:' .. prefix
  local known = fields(space .. 'task:' .. (fields(key, field)[1] or id), 'status', 'approval')
  if known[1] == 'PENDING' and decoded(known[2]).state == 'waiting' then
    return decoded(known[2])
  end
  redis.call('HSET', key, field, id)
  for _, member in ipairs(approval_members(id, scope)) do
    if member.approval.state == 'waiting' then
      return member.approval
    end
  end
end

-- Opens a request for a task, or adds the task to the open one of its workflow or shards.
local function ask_approval(id, task, approval)
  local open = open_request(id, approval.scope)
  if not open then
    open = { askedAt = stamp, ['until'] = iso(now + math.floor((tonumber(approval.within) or 0) * 1000)) }
    notable({ event = 'approval', taskId = id,
      data = { role = approval.role, expiresAt = open['until'], scope = approval.scope } })
  end
  approval.state, approval.askedAt, approval['until'] = 'waiting', open.askedAt, open['until']
  approval.decidedBy, approval.decidedAt, approval.comment = nil, nil, nil
  -- Child runs may have added authors since the task was created.
  local workflow = fields(task, 'workflow')[1]
  approval.writtenBy = union(approval.writtenBy or {},
    decoded(workflow and fields(space .. 'workflow:' .. workflow, 'writtenBy')[1]))
  note_approval(id, task, approval, 'ask', ',"role":' .. cjson.encode(approval.role or 'admin')
    .. ',"until":' .. cjson.encode(open['until']))
end

-- Takes the place of the queue for an unapproved PENDING task whose needs are met: asks for the approval once, and lets
-- the task wait among the delayed ones for up to a minute. So a lost entry of approvals:waiting comes back.
local function wait_for_approval(id, task)
  local approval = decoded(fields(task, 'approval')[1])
  if approval.state ~= 'waiting' then
    ask_approval(id, task, approval)
  end
  local ends = instant(approval['until'] or '') or now
  redis.call('ZADD', space .. 'approvals:waiting', ends, id)
  wait_in_turn(space .. 'queue:delayed', nil, nil, id, iso(math.max(now + 1, math.min(ends, now + 60000))))
end

-- Like wait_for_approval, for a task whose request may have been closed, or may have expired by now.
local function await_approval(id, task)
  local found = fields(task, 'status', 'approval')
  local approval = decoded(found[2])
  local ends = approval.state == 'waiting' and (instant(approval['until'] or '') or now)
  if found[1] ~= 'PENDING' then
    -- It has ended with an earlier task of its request.
    redis.call('ZREM', space .. 'queue:delayed', id)
  elseif approval.state == 'rejected' or approval.state == 'expired' then
    end_unapproved(id, task, approval)
  elseif ends and ends <= now then
    close_request(approval_members(id, approval.scope), { state = 'expired', ['until'] = iso(ends) })
  else
    wait_for_approval(id, task)
  end
end

-- Records in a task's approval who has scheduled its run, and who wrote its jobs and workflow. They can't approve it.
local function note_people(task)
  local text, workflow, scheduled_by = unpack(fields(task, 'approval', 'workflow', 'scheduledBy'), 1, 3)
  local approval, whole = decoded(text), workflow and space .. 'workflow:' .. workflow
  local lineage = decoded(fields(whole or task, 'lineage')[1])
  approval.writtenBy = union(approval.writtenBy or {}, decoded(whole and fields(whole, 'writtenBy')[1]),
    { author_of(task) }, { whole and author_of(whole) or nil }, lineage.authors or {})
  -- Runs of 0.5.0 have no field `scheduledBy`.
  approval.scheduledBy = union(approval.scheduledBy or scheduled_by and decoded(scheduled_by) or schedulers_of(task) or {},
    lineage.askers or {})
  redis.call('HSET', task, 'approval', cjson.encode(approval))
end

-- Returns the rule of a job, if it has an approval and has changed since a run of this revision was created.
-- With the name of a `step`, returns nil if the job has that step, and it needs no approval.
local function rule_since(job, revision, created, step)
  local current = job and fields(space .. 'job:' .. job, 'revision', 'summary', 'updatedAt') or {}
  -- After a restore, a number can be used again while the archive has runs of it.
  if not job or current[1] == revision and (current[3] or '') <= (created or '') then
    return
  end
  local summary = decoded(current[2])
  if not summary.approval then
    -- A removed job keeps its last rule, also if an operator has taken its id since.
    local removed = decoded(fields(space .. 'jobs:approvals', job)[1])
    summary = (tonumber(revision) or 0) < (removed.revision or 0) and removed or summary
  end
  return not (step and (summary.freeSteps or {})[step]) and summary.approval or nil
end

-- Like rule_since, for the task or workflow with the key `run`.
local function newer_rule(run, step)
  local job, revision, created = unpack(fields(run, 'job', 'jobRevision', 'createdAt'), 1, 3)
  return rule_since(job, revision, created, step)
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
  local step = workflow and fields(space .. 'workflow:' .. workflow, 'parent')[1]
  while step and not seen[step] do
    local text, outer = unpack(fields(space .. 'task:' .. step, 'approval', 'workflow'), 1, 2)
    local had, newer = decoded(text), outer and newer_rule(space .. 'workflow:' .. outer, step_name(step, outer))
    given = math.max(given, had.state == 'approved' and strictness(had) or 0)
    work = work or had.state == 'approved' and had.work or nil
    lacking = lacking or strictness(newer) > given
    for _, found in ipairs({ had, newer or nil }) do
      if strictness(found) > strictness(rule) then
        rule = { role = found.role, within = found.within }
      end
    end
    seen[step] = true
    step = outer and fields(space .. 'workflow:' .. outer, 'parent')[1]
  end
  return rule, lacking, work
end

-- Called with a new task that has its own approval. In a child run, that approval can't lower the role of the runs around it.
local function inherit_role(task, workflow)
  if strictness((inherited_rule(workflow))) == 2 then
    local approval = decoded(fields(task, 'approval')[1])
    approval.role = 'admin'
    redis.call('HSET', task, 'approval', cjson.encode(approval))
  end
end

-- For a task in the child run of a machine, returns the key and field where the rollout keeps its approved work. All
-- machines with the same values and starter share that field. Also returns who has retried the nearest step around it.
local function rollout_work(id)
  local workflow, starter = unpack(fields(space .. 'task:' .. id, 'workflow', 'jobStartedBy'), 1, 2)
  local step, values = unpack(workflow and fields(space .. 'workflow:' .. workflow, 'parent', 'jobRequest') or {}, 1, 2)
  local path, retrier, seen = step_name(id, workflow), nil, {}
  while step and values and not seen[step] do
    local outer, machine, retried = unpack(fields(space .. 'task:' .. step, 'workflow', 'machineLabels', 'retriedBy'), 1, 3)
    if not outer then
      return
    end
    path, retrier, seen[step] = step_name(step, outer) .. '/' .. path, retrier or retried, true
    if machine then
      return space .. 'workflow:' .. outer, 'work:' .. path .. ' ' .. values .. ' ' .. (identity(starter or '') or ''), retrier
    end
    step = fields(space .. 'workflow:' .. outer, 'parent')[1]
  end
end

-- Called with a new task that has its own approval. If a retry has given its machine a new child run, the task counts
-- as a retry of the work that was approved in that rollout. Its first entry says so, for the history checker.
local function inherit_work(task, id)
  local rollout, field, retrier = rollout_work(id)
  local work = decoded(retrier and not fields(task, 'itemOf')[1] and fields(rollout, field)[1])
  if work.parts then
    local approval = decoded(fields(task, 'approval')[1])
    approval.work, approval.retriedBy = work, retrier
    redis.call('HSET', task, 'approval', cjson.encode(approval))
    redis.call('DEL', task .. ':history')
    redis.call('RPUSH', task .. ':history', entry('submit', '', 'PENDING', '0',
      ',"retriedBy":' .. cjson.encode(retrier) .. ',"work":' .. cjson.encode(work.parts)))
  end
end

-- Returns the strictest of the rule that a task had (`text`), those that its jobs have now, and the one that its run
-- inherits; nil if it needs no approval. The approval of a step covers its child run, except for a task that was
-- `retried_alone`, without that step.
local function present_rule(task, workflow, text, step, retried_alone)
  local own, whole = newer_rule(task, step), workflow and newer_rule(space .. 'workflow:' .. workflow, step)
  local inherited, lacking, work = inherited_rule(workflow)
  local covered = not (text or own or whole or lacking)
  whole = whole or (lacking or retried_alone) and inherited
  local rule = text and decoded(text) or whole or own
  if not rule then
    return
  end
  -- Not from `text`, which can be the rule of the task for another machine.
  local before = text and decoded(fields(task, 'approval')[1]) or {}
  local admin = math.max(strictness(own), strictness(whole), strictness(inherited)) == 2
  return { within = rule.within, role = admin and 'admin' or rule.role,
    scope = not text and (whole and 'workflow' or fields(task, 'itemOf')[1] and 'shards') or rule.scope,
    work = covered and work or before.state ~= 'rejected' and before.work or nil,
    scheduledBy = rule.scheduledBy, writtenBy = rule.writtenBy, retriedBy = fields(task, 'retriedBy')[1] or rule.retriedBy }
end

-- Returns the present rule of a task that has not started, if that is stricter than the one that the task has.
local function stricter_rule(id)
  local task = space .. 'task:' .. id
  local started, text, job, workflow = unpack(fields(task, 'startedAt', 'approval', 'job', 'workflow'), 1, 4)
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
  local workflow = fields(space .. 'task:' .. id, 'workflow')[1]
  local function follow(task_id)
    local task = space .. 'task:' .. task_id
    local status, text, job, attempt = unpack(fields(task, 'status', 'approval', 'job', 'attempt'), 1, 4)
    local rule = status == 'PENDING' and stricter_rule(task_id)
    if rule then
      require_approval(task, rule)
      -- For the history checker: the last attempt that needed no approval.
      redis.call('HSETNX', task, 'approvalAfter', text and 0 or attempt or 0)
      guard_input(task, workflow, job)
      -- It may already have values that it must not get any more.
      resolve_again(task)
    end
    return rule
  end
  local needed = follow(id)
  for name in string.gmatch(needed and workflow and fields(space .. 'workflow:' .. workflow, 'tasks')[1] or '', '%S+') do
    follow(workflow .. '.' .. name)
  end
  return needed
end

-- Takes an assigned task back from its agent if it needs an approval that it did not need at its assignment. Returns
-- whether it does. `held` is the agent's list of tasks.
local function take_back_for_approval(id, held)
  if not stricter_rule(id) then
    return false
  end
  local task = space .. 'task:' .. id
  local status, attempt, agent, boot, watches, cancelled =
    unpack(fields(task, 'status', 'attempt', 'agent', 'boot', 'watches', 'cancelRequested'), 1, 6)
  if cancelled == '1' then
    -- `requeue` ends it.
    return true
  end
  move(id, task, status, 'PENDING')
  let_go(held, id)
  redis.call('RPUSH', task .. ':history',
    entry('requeue', status, 'PENDING', attempt, ',"reason":"UNAPPROVED"' .. where_of(agent, boot)))
  settle(task, id, 'PENDING')
  follow_present_rule(id)
  wait_in_turn(space .. 'queue:delayed', nil, nil, id, iso(now + 1))
  if watches then
    wake(id, task, watches)
  end
  return true
end

-- Called when somebody retries a task: an old run must not be a way around the present rules of its `job`. `text` is its
-- approval, and `named` is '1' if an admin has named it, its workflow, or the task that it `follows`. `with_step` is set
-- if a step retries its child run. Returns whether it needs an approval, and members for its history entry.
local function on_retry(task, workflow, text, job, named, follows, with_step)
  note_retry(task, workflow)
  if not job then
    if fields(task, 'jobOrigin')[1] then
      -- It has inherited the secrets of a job.
      redis.call('HSET', task, 'vouched', named)
    end
    return
  end
  if follows and not (workflow and fields(space .. 'workflow:' .. workflow, 'job')[1] == job) then
    -- It is the run of another job than the task that was named.
    named = '0'
  end
  -- The start gate gives the secrets of a changed job only if `vouched` is '1' (stage5_ops/access/secrets/gate.py).
  local revision = fields(space .. 'job:' .. job, 'revision')[1] or ''
  redis.call('HSET', task, 'vouched', named, 'vouchedRevision', revision, 'retriedBy', by)
  guard_input(task, workflow, job)
  local rule = present_rule(task, workflow, text, nil, not with_step)
  if rule then
    require_approval(task, rule)
  end
  local alone = workflow and not with_step and fields(space .. 'workflow:' .. workflow, 'parent')[1]
  return rule, (rule and not text and ',"approvalAdded":true' or '') .. (alone and ',"alone":true' or '')
    .. (rule and not text and rule.work and ',"work":' .. cjson.encode(rule.work.parts) or '')
end
