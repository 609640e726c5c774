-- decide: approves or rejects the request of a waiting task, for all tasks that share it.
-- The other tasks are found in the store, so the script builds their keys.
-- Returns OK; SAME: this caller has decided so before; NOT_FOUND; CLOSED: no request is open, or it has just expired;
--         RENEWED: another request is open; ANONYMOUS: the caller has no token; OWN: the caller asked for the run;
--         AUTHOR: the caller wrote a part of it, and is not an admin; ROLE: it needs an admin
local ApprovalRules = require 'stage5_ops.automation.approvals.scripts.approval_rules'
local Approvals = require 'stage5_ops.automation.approvals.scripts.approvals'
local Deadlines = require 'lib.deadlines'
local ManualWaits = require 'stage5_ops.automation.jobs.flows.scripts.manual_waits'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local People = require 'stage5_ops.base.store.scripts.people'
local Queue = require 'lib.queue'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'

local key, delayed, pending, wakeup, expiring, waiting = unpack(KEYS, 8, 13)
-- The decision is 'approved' or 'rejected'. The comment may be ''.
-- `seen` is when the request was made, as the caller saw it.
local id, decision, comment, seen = unpack(ARGV, 3, 6)
-- `work` has the parts of each task's work, by id (same_work.py).
local is_admin, work = ARGV[7] == '1', decoded(ARGV[8])

local caller = People.identity(by)

local function has_caller(people)
  for _, one in ipairs(people) do
    if People.identity(one) == caller then
      return true
    end
  end
end

local function was_approved(member)
  local before, parts = member.approval.work, work[member.id]
  return before and parts and #People.union(before.parts, parts) == #before.parts
end

-- Returns who has asked for a task. A retry is the request of its caller alone, if a second person has approved the
-- same work or its gate before, or if that caller has also started the run.
local function requesters(member)
  local starter, retrier = hmget(member.task, 'jobStartedBy') or '', member.approval.retriedBy or ''
  local approved = member.approval.behindGate or was_approved(member)
  if People.identity(retrier) and (approved or People.identity(retrier) == People.identity(starter)) then
    return { retrier }
  end
  return { starter, retrier, unpack(member.approval.scheduledBy or {}) }
end

-- Otherwise, a retry of its step would bring back a rejected item as work that was approved before.
local function forget_work_of_step(item)
  local step = space .. 'task:' .. (hmget(item.task, 'itemOf') or '')
  local approval = decoded(hmget(step, 'approval'))
  if approval.work then
    approval.work = nil
    redis.call('HSET', step, 'approval', cjson.encode(approval))
  end
end

-- Keeps the work for the later child runs of a rollout; none after a rejection. That is final, because the approval of
-- another machine must not bring back the rejected one.
local function share_work(member, approved)
  local rollout, field = Approvals.rollout_work(member.id)
  if rollout and hmget(rollout, field) ~= '{}' then
    redis.call('HSET', rollout, field, approved and cjson.encode(approved) or '{}')
  end
end

local function approve(member)
  local approval, task, parts = member.approval, member.task, work[member.id]
  if not was_approved(member) then
    approval.work = parts and { by = by, parts = parts }
    share_work(member, approval.work)
  end
  approval.state, approval.askedAt, approval.decidedBy, approval.decidedAt = 'approved', seen, by, Time.stamp
  approval.comment = comment ~= '' and comment or nil
  redis.call('HDEL', task, 'unapproved', 'waiting', 'waitingIds')
  redis.call('ZREM', waiting, member.id)
  Approvals.note_approval(member.id, task, approval, 'approve', (not is_admin and ',"byOperator":true' or '')
    .. (parts and ',"work":' .. cjson.encode(parts) or '')
    .. (comment ~= '' and ',"comment":' .. cjson.encode(comment) or ''))
  if not member.needs then
    Deadlines.restart_deadline(expiring, task, member.id)
    redis.call('ZREM', delayed, member.id)
    redis.call('ZREM', pending, member.id)
    Queue.enqueue(delayed, pending, wakeup, member.id, Queue.due_and_priority(task))
    Steps.wake_step(member.id)
  end
end

-- Adds the decision to the task's workflow, and to the runs around it. A task without a workflow has it in its history.
local function note_decision(rule)
  local workflow = hmget(key, 'workflow')
  local made = { state = decision, decidedBy = by, decidedAt = Time.stamp, comment = comment ~= '' and comment or nil,
    workflowId = workflow, step = rule.scope ~= 'workflow' and ApprovalRules.step_name(id, workflow) or '',
    rule = { role = rule.role, within = rule.within } }
  while workflow and redis.call('HEXISTS', space .. 'workflow:' .. workflow, 'spec') == 1 do
    local lines, step = hmget(space .. 'workflow:' .. workflow, 'decisions', 'parent')
    redis.call('HSET', space .. 'workflow:' .. workflow, 'decisions', (lines or '') .. cjson.encode(made) .. '\n')
    if not step then
      return
    end
    local outer, title = hmget(space .. 'task:' .. step, 'workflow', 'title')
    made.step = outer and ApprovalRules.step_name(step, outer) .. (title and ' (' .. title .. ')' or '')
      .. (made.step ~= '' and '/' .. made.step or '')
    workflow = outer
  end
end

local status, unapproved, text = hmget(key, 'status', 'unapproved', 'approval')
local approval = decoded(text)
if not status then
  return 'NOT_FOUND'
elseif approval.state == decision and approval.askedAt == seen and caller
  and People.identity(approval.decidedBy or '') == caller then
  return 'SAME'
elseif status ~= 'PENDING' or not unapproved or approval.state ~= 'waiting' then
  return 'CLOSED'
elseif (Time.instant(approval['until'] or '') or Time.now) <= Time.now then
  Approvals.await_approval(id, key)
  return 'CLOSED'
elseif approval.askedAt ~= seen then
  return 'RENEWED'
elseif not caller then
  return 'ANONYMOUS'
end

local members = Approvals.approval_members(id, approval.scope)
for _, member in ipairs(members) do
  local rule = member.approval
  if has_caller(requesters(member)) then
    return 'OWN'
  elseif not is_admin and rule.role ~= 'operator' then
    return 'ROLE'
  elseif not is_admin and has_caller(rule.writtenBy or {}) then
    return 'AUTHOR'
  end
end

note_decision(approval)
if decision == 'approved' then
  ManualWaits.on_request_closed(id, approval)
  for _, member in ipairs(members) do
    approve(member)
  end
else
  for _, member in ipairs(members) do
    forget_work_of_step(member)
    share_work(member)
  end
  Approvals.close_request(members, { state = 'rejected', askedAt = seen, decidedBy = by, decidedAt = Time.stamp,
    comment = comment ~= '' and comment or nil })
  Notifications.notable({ event = 'rejected', taskId = id,
    data = { decidedBy = by, comment = comment, scope = approval.scope } })
end
return 'OK'
