-- Tasks that wait for an approval (stage5_ops/automation/approvals).
-- No script gives a task to an agent while it has the field `unapproved`. Its field `approval` is JSON with the rule
-- (role, within, scope) and the `state` of the current request.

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

-- Returns the rule of the job that a task or workflow is a run of, if it has an approval and has changed since the run.
-- With the name of a `step`, returns nil if the job has that step, and it needs no approval.
local function newer_rule(run, step)
  local job, revision, created = unpack(fields(run, 'job', 'jobRevision', 'createdAt'), 1, 3)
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

-- Makes a task unapproved under the stricter of the rule that it had (`text`) and those that its jobs have now. Returns
-- whether there is any. Without `retried_by`, it changes only a task whose rule is too weak.
local function require_approval(task, workflow, text, retried_by, step)
  local own, whole = newer_rule(task, step), workflow and newer_rule(space .. 'workflow:' .. workflow, step)
  local rule = text and decoded(text) or whole or own
  local admin = own and own.role == 'admin' or whole and whole.role == 'admin'
  if not rule or not retried_by and text and (rule.role == 'admin' or not admin) then
    return false
  end
  local is_item = fields(task, 'itemOf')[1]
  redis.call('HSET', task, 'unapproved', 1, 'linked', 1, 'stage5', 1, 'approval', cjson.encode({ within = rule.within,
    role = admin and 'admin' or rule.role, scope = not text and (whole and 'workflow' or is_item and 'shards') or rule.scope,
    scheduledBy = rule.scheduledBy, writtenBy = rule.writtenBy,
    retriedBy = retried_by or rule.retriedBy or fields(task, 'retriedBy')[1] or nil }))
  note_people(task)
  return true
end

-- Gives a task that has not started the approval that its job has got meanwhile. Returns whether it needs that. The
-- other steps of its workflow get it too, so that one decision is for all.
local function follow_present_rule(id)
  local workflow = fields(space .. 'task:' .. id, 'workflow')[1]
  local function follow(task, name)
    local status, started, text, job, attempt = unpack(fields(task, 'status', 'startedAt', 'approval', 'job', 'attempt'), 1, 5)
    local changed = status == 'PENDING' and job and not started
      and require_approval(task, workflow, text, nil, name and string.match(name, '^[^.]*'))
    if changed then
      -- For the history checker: the last attempt that needed no approval.
      redis.call('HSETNX', task, 'approvalAfter', text and 0 or attempt or 0)
      guard_input(task, workflow, job)
      -- It may already have values that it must not get any more.
      resolve_again(task)
    end
    return changed
  end
  local needed = follow(space .. 'task:' .. id, workflow and string.sub(id, #workflow + 2))
  for name in string.gmatch(needed and workflow and fields(space .. 'workflow:' .. workflow, 'tasks')[1] or '', '%S+') do
    follow(space .. 'task:' .. workflow .. '.' .. name, name)
  end
  return needed
end

-- Called when somebody retries a task: an old run must not be a way around the present rules of its `job`. `text` is its
-- approval, and `named` is '1' if an admin has named it, its workflow, or the task that it `follows`. Returns whether it
-- needs an approval, and members for its history entry if that is new.
local function on_retry(task, workflow, text, job, named, follows)
  note_retry(task, workflow)
  if not job then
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
  local needed = require_approval(task, workflow, text, by)
  return needed, needed and not text and ',"approvalAdded":true'
end
