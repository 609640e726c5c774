-- Included after dependencies.lua: tasks that wait for an approval, which only stage 5 has (stage5_ops/approvals).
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
  local attempt, watches = unpack(fields(task, 'attempt', 'watches'), 1, 2)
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
  local approval = decoded(fields(task, 'approval')[1])
  local ends = approval.state == 'waiting' and (instant(approval['until'] or '') or now)
  if approval.state == 'rejected' or approval.state == 'expired' then
    end_unapproved(id, task, approval)
  elseif ends and ends <= now then
    close_request(approval_members(id, approval.scope), { state = 'expired', ['until'] = iso(ends) })
  else
    wait_for_approval(id, task)
  end
end

-- Returns the rule of the job that a task or workflow is a run of, if it has an approval and has changed since the run.
local function newer_rule(run)
  local job, revision = unpack(fields(run, 'job', 'jobRevision'), 1, 2)
  local current = job and fields(space .. 'job:' .. job, 'revision', 'summary') or {}
  return current[1] ~= revision and decoded(current[2]).approval or nil
end

-- Makes a retried task of a job unapproved if it had an approval (`text`), or if its job has one by now: an old run
-- must not be a way around that. Returns whether it needs one, and whether that is new.
local function renew_approval(task, text, workflow)
  local own, whole = newer_rule(task), workflow and newer_rule(space .. 'workflow:' .. workflow)
  local rule = text and decoded(text) or whole or own
  if not rule then
    return false, false
  end
  local admin = own and own.role == 'admin' or whole and whole.role == 'admin'
  redis.call('HSET', task, 'unapproved', 1, 'linked', 1, 'stage5', 1, 'approval', cjson.encode({ within = rule.within,
    role = admin and 'admin' or rule.role, scope = not text and whole and 'workflow' or rule.scope,
    scheduledBy = rule.scheduledBy, retriedBy = by }))
  return true, not text
end
