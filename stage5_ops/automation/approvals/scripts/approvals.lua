-- Tasks that wait for an approval (stage5_ops/automation/approvals).
-- No script gives a task to an agent while it has the field `unapproved`. Its field `approval` is JSON with the rule
-- (role, within, scope) and the `state` of the current request. Its `work` is what a second person has approved.
local ApprovalRules = require 'stage5_ops.automation.approvals.scripts.approval_rules'
local Ending = require 'lib.ending'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Gates = require 'stage5_ops.automation.approvals.scripts.gates'
local History = require 'lib.history'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local People = require 'stage5_ops.base.store.scripts.people'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Trust = require 'stage5_ops.base.store.scripts.trust'
local Used = require 'stage5_ops.base.store.scripts.used'
local Watches = require 'lib.watches'

-- Returns the prefix that the ids of a request's tasks have. Without one, the request is for this task alone.
local function approval_prefix(id, workflow, scope)
  return workflow and (scope == 'workflow' and workflow .. '.' or scope == 'shards' and string.match(id, '^(.*%.)%d+$'))
end

-- Returns the unapproved PENDING tasks that share a request with this one, each with its `id`, its key as `task`, its
-- `approval`, and `needs` if it still waits for other tasks.
local function approval_members(id, scope)
  local workflow = hmget(space .. 'task:' .. id, 'workflow')
  local prefix, ids, members = approval_prefix(id, workflow, scope), { id }, {}
  for name in string.gmatch(prefix and hmget(space .. 'workflow:' .. workflow, 'tasks') or '', '%S+') do
    local other = workflow .. '.' .. name
    if other ~= id and string.sub(other, 1, #prefix) == prefix then
      ids[#ids + 1] = other
    end
  end
  for _, one in ipairs(ids) do
    local task = space .. 'task:' .. one
    local status, unapproved, text, waits = hmget(task, 'status', 'unapproved', 'approval', 'waitsFor')
    local approval = decoded(text)
    if status == 'PENDING' and unapproved and approval.scope == scope then
      members[#members + 1] = { id = one, task = task, approval = approval, needs = waits }
    end
  end
  return members
end

-- Stores a task's approval with a history entry, and wakes those who watch the task.
local function note_approval(id, task, approval, verb, detail)
  local attempt, watches = hmget(task, 'attempt', 'watches')
  redis.call('HSET', task, 'approval', cjson.encode(approval), 'updatedAt', Time.stamp)
  redis.call('RPUSH', task .. ':history', History.entry(verb, 'PENDING', 'PENDING', attempt, detail))
  if watches then
    Watches.wake(id, task, watches)
  end
end

-- Ends a PENDING task whose request was rejected or has expired.
local function end_unapproved(id, task, approval)
  local status, attempt, watches = hmget(task, 'status', 'attempt', 'watches')
  if status ~= 'PENDING' then
    -- The end of an earlier task of its request has stopped its group.
    return
  end
  redis.call('ZREM', space .. 'queue:pending', id)
  redis.call('ZREM', space .. 'queue:delayed', id)
  if approval.state == 'expired' then
    redis.call('HSET', task, 'expiresAt', approval['until'])
    Ending.expire(id, task, task .. ':history', 'PENDING', attempt, approval['until'], 'nobody approved it by ')
    return
  end
  local comment = approval.comment
  Status.move(id, task, 'PENDING', 'CANCELLED', 'reason', 'CANCELLED', 'finishedAt', Time.stamp,
    'error', 'rejected by ' .. approval.decidedBy .. (comment and ': ' .. comment or ''))
  redis.call('RPUSH', task .. ':history', History.entry('reject', 'PENDING', 'CANCELLED', attempt, ',"reason":"CANCELLED"'
    .. ',"decidedBy":' .. cjson.encode(approval.decidedBy) .. (comment and ',"comment":' .. cjson.encode(comment) or '')))
  Ending.release_and_notify(task, id, 'CANCELLED')
  if watches then
    Watches.wake(id, task, watches, true)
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
  local workflow = hmget(space .. 'task:' .. id, 'workflow')
  local prefix = approval_prefix(id, workflow, scope)
  if not prefix then
    return
  end
  local key, field = space .. 'workflow:' .. workflow, 'approval:' .. prefix
  local status, text = hmget(space .. 'task:' .. (hmget(key, field) or id), 'status', 'approval')
  if status == 'PENDING' and decoded(text).state == 'waiting' then
    return decoded(text)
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
    open = { askedAt = Time.stamp, ['until'] = Time.iso(Time.now + math.floor((tonumber(approval.within) or 0) * 1000)) }
    Notifications.notable({ event = 'approval', taskId = id,
      data = { role = approval.role, expiresAt = open['until'], scope = approval.scope } })
  end
  approval.state, approval.askedAt, approval['until'] = 'waiting', open.askedAt, open['until']
  approval.decidedBy, approval.decidedAt, approval.comment = nil, nil, nil
  -- Child runs may have added authors since the task was created.
  local workflow = hmget(task, 'workflow')
  approval.writtenBy = People.union(approval.writtenBy or {},
    decoded(workflow and hmget(space .. 'workflow:' .. workflow, 'writtenBy')))
  note_approval(id, task, approval, 'ask', ',"role":' .. cjson.encode(approval.role or 'admin')
    .. ',"until":' .. cjson.encode(open['until']))
end

-- Called instead of queueing an unapproved PENDING task whose needs are met: asks for the approval once, and lets
-- the task wait among the delayed ones for up to a minute. So a lost entry of approvals:waiting comes back.
local function wait_for_approval(id, task)
  local approval = decoded(hmget(task, 'approval'))
  if approval.state ~= 'waiting' then
    ask_approval(id, task, approval)
  end
  local ends = Time.instant(approval['until'] or '') or Time.now
  redis.call('ZADD', space .. 'approvals:waiting', ends, id)
  local look_again = math.max(Time.now + 1, math.min(ends, Time.now + 60000))
  Queue.enqueue(space .. 'queue:delayed', nil, nil, id, Time.iso(look_again))
end

-- Like wait_for_approval, for a task whose request may have been closed, or may have expired by now.
local function await_approval(id, task)
  local status, text = hmget(task, 'status', 'approval')
  local approval = decoded(text)
  local ends = approval.state == 'waiting' and (Time.instant(approval['until'] or '') or Time.now)
  if status ~= 'PENDING' then
    -- It has ended with an earlier task of its request.
    redis.call('ZREM', space .. 'queue:delayed', id)
  elseif approval.state == 'rejected' or approval.state == 'expired' then
    end_unapproved(id, task, approval)
  elseif ends and ends <= Time.now then
    close_request(approval_members(id, approval.scope), { state = 'expired', ['until'] = Time.iso(ends) })
  else
    wait_for_approval(id, task)
  end
end

-- For a task in the child run of a machine, returns the key and field where the rollout keeps its approved work. All
-- machines with the same values and starter share that field. Also returns who has retried the nearest step around it.
local function rollout_work(id)
  local workflow, starter = hmget(space .. 'task:' .. id, 'workflow', 'jobStartedBy')
  if not workflow then
    return
  end
  local step, values = hmget(space .. 'workflow:' .. workflow, 'parent', 'jobRequest')
  local path, retrier, seen = ApprovalRules.step_name(id, workflow), nil, {}
  while step and values and not seen[step] do
    local outer, machine, retried = hmget(space .. 'task:' .. step, 'workflow', 'machineLabels', 'retriedBy')
    if not outer then
      return
    end
    path, retrier, seen[step] = ApprovalRules.step_name(step, outer) .. '/' .. path, retrier or retried, true
    if machine then
      local field = 'work:' .. path .. ' ' .. values .. ' ' .. (People.identity(starter or '') or '')
      return space .. 'workflow:' .. outer, field, retrier
    end
    step = hmget(space .. 'workflow:' .. outer, 'parent')
  end
end

-- Called with a new task that has its own approval. If a retry has given its machine a new child run, the task counts
-- as a retry of the work that was approved in that rollout. Its first entry says so, for the history checker.
local function inherit_work(task, id)
  local rollout, field, retrier = rollout_work(id)
  local work = decoded(retrier and not hmget(task, 'itemOf') and hmget(rollout, field))
  if work.parts then
    local approval = decoded(hmget(task, 'approval'))
    approval.work, approval.retriedBy = work, retrier
    redis.call('HSET', task, 'approval', cjson.encode(approval))
    redis.call('DEL', task .. ':history')
    redis.call('RPUSH', task .. ':history', History.entry('submit', '', 'PENDING', '0',
      ',"retriedBy":' .. cjson.encode(retrier) .. ',"work":' .. cjson.encode(work.parts)))
  end
end

-- Called when somebody retries a task: an old run must not be a way around the present rules of its `job`. `text` is its
-- approval, and `named` is '1' if an admin has named it, its workflow, or the task that it `follows`. `with_step` is set
-- if a step retries its child run. Returns whether it needs an approval, and members for its history entry.
local function on_retry(task, workflow, text, job, named, follows, with_step)
  Ends.note_retry(task, workflow)
  if not job then
    if hmget(task, 'jobOrigin') then
      -- It has inherited the secrets of a job.
      redis.call('HSET', task, 'vouched', named)
    end
    return
  end
  if follows and not (workflow and hmget(space .. 'workflow:' .. workflow, 'job') == job) then
    -- It is the run of another job than the task that was named.
    named = '0'
  end
  -- The start gate gives the secrets of a changed job only if `vouched` is '1' (stage5_ops/access/secrets/gate.py).
  local revision = hmget(space .. 'job:' .. job, 'revision') or ''
  redis.call('HSET', task, 'vouched', named, 'vouchedRevision', revision, 'retriedBy', by)
  Trust.guard_input(task, workflow, job)
  local gate = workflow and Used.uses_approvals() and Gates.rule_for(task, workflow, not with_step)
  -- Even a step that needs no approval in the present job has an old command, which some request must show.
  local is_shown = workflow and Used.uses_approvals() and Gates.is_covered(task, workflow)
  local step = is_shown and ApprovalRules.step_name(hmget(task, 'taskId'), workflow)
  local rule = ApprovalRules.present_rule(task, workflow, text, step, not with_step, gate)
  -- A rollback that had to ask when it was retried alone does not ask when it follows its work again.
  if rule and not text and hmget(task, 'when') == 'failure' then
    redis.call('HSET', task, 'askedForRetry', 1)
  elseif is_shown and hmget(task, 'askedForRetry')
    and not ApprovalRules.present_rule(task, workflow, nil, step, not with_step, gate) then
    redis.call('HDEL', task, 'approval', 'unapproved', 'approvalAfter', 'askedForRetry')
    return nil, ''
  end
  if rule then
    ApprovalRules.require_approval(task, rule)
  end
  local alone = workflow and not with_step and hmget(space .. 'workflow:' .. workflow, 'parent')
  return rule, (rule and not text and ',"approvalAdded":true' or '') .. (alone and ',"alone":true' or '')
    .. (rule and rule.behindGate and ',"behindGate":true' or '')
    .. (rule and not text and rule.work and ',"work":' .. cjson.encode(rule.work.parts) or '')
end

return {
  approval_members = approval_members, note_approval = note_approval, close_request = close_request,
  wait_for_approval = wait_for_approval, await_approval = await_approval, rollout_work = rollout_work,
  inherit_work = inherit_work, on_retry = on_retry,
}
