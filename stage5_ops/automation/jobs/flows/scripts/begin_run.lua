-- begin_run: gives its first turn to a run that has waited in line, with the machines and revisions of this moment.
-- None of its tasks has started or asked for an approval. They are named by their ids, so the script builds their keys.
-- Returns OK; STALE_STATE: the run has changed, or it is not its turn; OVER_BUDGET: the run around it would be too large
local ApprovalRules = require 'stage5_ops.automation.approvals.scripts.approval_rules'
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Budget = require 'stage5_ops.automation.jobs.flows.scripts.budget'
local CalledOff = require 'stage5_ops.automation.jobs.scripts.called_off'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local History = require 'lib.history'
local Needs = require 'lib.needs'
local NewTask = require 'lib.new_task'
local People = require 'stage5_ops.base.store.scripts.people'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Runs = require 'stage5_ops.automation.jobs.scripts.runs'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Trust = require 'stage5_ops.base.store.scripts.trust'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'
local Watches = require 'lib.watches'

-- The caller has read the run's createdAt, and the names of its PENDING tasks. `plan` is JSON; see beginning_store.py.
-- lib/new_task.lua names the first keys. The last arguments are the tasks that are built from new revisions.
local run, all_tasks, delayed, expiring = KEYS[13], NewTask.keys.all, NewTask.keys.delayed, NewTask.keys.expiring
local workflow, seen_created_at, seen_waiting = unpack(ARGV, 3, 5)
local budget, plan = tonumber(ARGV[6]), cjson.decode(ARGV[7])
local rebuilt, at = {}, 8
while ARGV[at] do
  local new = { replaces = ARGV[at], digest = ARGV[at + 1] }
  rebuilt[#rebuilt + 1], at = new, NewTask.parse_fields(new, at + 2)
end

local watched = space .. 'late:watched'
local created_at, old_names, parent, own_job = hmget(run, 'createdAt', 'tasks', 'parent', 'job')

local function task_named(name)
  local id = workflow .. '.' .. name
  return Status.read(id, space .. 'task:' .. id, space .. 'task:' .. id .. ':history',
    { 'status', 'job', 'workflow', 'group', 'watches' })
end

local function waiting_names()
  local names = {}
  for name in string.gmatch(old_names, '%S+') do
    names[#names + 1] = task_named(name).status == 'PENDING' and name or nil
  end
  return table.concat(names, ' ')
end

-- Stores fields in a hash, and deletes those whose value is ''.
local function update(key, fields)
  for field, value in pairs(fields) do
    if value == '' then
      redis.call('HDEL', key, field)
    else
      redis.call('HSET', key, field, value)
    end
  end
end

local function fail(task, why)
  CalledOff.refuse(workflow, task.id)
  redis.call('ZREM', delayed, task.id)
  update(task.key, why)
  Status.move(task.id, task.key, 'PENDING', 'FAILED', 'reason', 'AGENT_LOST', 'finishedAt', Time.stamp)
  redis.call('RPUSH', task.history, History.entry('expire', 'PENDING', 'FAILED', '0', ',"reason":"AGENT_LOST"'))
  Ending.release_and_notify(task.key, task.id, 'FAILED')
  if task.watches then
    Watches.wake(task.id, task.key, task.watches, true)
  end
end

local function copy_score(index, from, to)
  local score = redis.call('ZSCORE', index, from)
  if score then
    redis.call('ZADD', index, score, to)
  end
end

-- The copy has waited like its original, so it has the same deadlines, trust, approval and history.
local function copy(original, name)
  redis.call('HSET', task_named(name).key, unpack(redis.call('HGETALL', original.key)))
  local task = task_named(name)
  update(task.key, { taskId = task.id, watches = '', revision = '', archived = '', outputLeft = '', ancestry = '' })
  for _, entry in ipairs(redis.call('LRANGE', original.history, 0, -1)) do
    redis.call('RPUSH', task.history, entry)
  end
  redis.call('ZADD', Status.index.PENDING, Time.now_text, task.id)
  ProjectIndexes.index_by_project(task.key, task.id, Status.index.PENDING, Time.now_text)
  copy_score(expiring, original.id, task.id)
  copy_score(watched, 'task:' .. original.id, 'task:' .. task.id)
  task.jobRevision = hmget(task.key, 'jobRevision')
  Runs.on_create(task)
  Shared.backdate(task.key, task.id, task.job, created_at)
  if task.group then
    Groups.hold_member(task.key, task.id, task.group)
  end
end

local function delete(task)
  ProjectIndexes.unindex_by_project(task.key, task.id, Status.index.PENDING, all_tasks)
  local held = task.group and Groups.group_keys(task.group)
  for _, index in ipairs({ Status.index.PENDING, all_tasks, delayed, expiring, held }) do
    redis.call('ZREM', index, task.id)
  end
  local job = space .. 'job:' .. task.job
  for _, index in ipairs({ watched, job .. ':runs', job .. ':numbers' }) do
    redis.call('ZREM', index, 'task:' .. task.id)
  end
  redis.call('SREM', space .. 'task:' .. (hmget(task.key, 'waitsFor') or '') .. ':needed', task.id)
  redis.call('UNLINK', task.key, task.history)
end

local function remove(task)
  if task.watches then
    Watches.wake(task.id, task.key, task.watches, true)
  end
  delete(task)
  redis.call('UNLINK', task.key .. ':needed')
end

-- A retry keeps the stricter one of its old and its new rule, and whoever has retried the task can't approve it.
local function keep_approval(new, old_text, retrier)
  local rule = decoded(new.approval)
  if ApprovalRules.strictness(decoded(old_text)) > ApprovalRules.strictness(rule) then
    rule = decoded(old_text)
  end
  if rule.role then
    rule.retriedBy = retrier
    for field, value in pairs({ approval = cjson.encode(rule), unapproved = '1', linked = '1', stage5 = '1' }) do
      new[field] = value
      table.insert(new.flat, field)
      table.insert(new.flat, value)
    end
  end
end

-- Creates a task in place of one that has ended in line and was retried. Its `history` replaces the new first entry.
local function create_retried(new, history)
  NewTask.create(new)
  redis.call('LPOP', new.history)
  for n = #history, 1, -1 do
    redis.call('LPUSH', new.history, history[n])
  end
  if new.startBy then
    Deadlines.set_deadline(expiring, new.key, new.id, true)
  end
  Trust.guard_input(new.key, workflow, new.job)
end

local KEPT = { 'watches', 'scheduledBy', 'notifies', 'traceparent', 'tracestate',
  'retriedBy', 'vouched', 'undoesSince', 'revision', 'archived' }
local function rebuild(new)
  local old = task_named(new.replaces)
  local kept = Status.read(old.id, old.key, nil, KEPT)
  local approval = hmget(old.key, 'approval')
  local history = redis.call('LRANGE', old.history, 0, -1)
  delete(old)
  for _, field in ipairs(KEPT) do
    update(old.key, { [field] = kept[field] })
  end
  new.id, new.key, new.history = old.id, old.key, old.history
  if kept.retriedBy then
    keep_approval(new, approval, kept.retriedBy)
    create_retried(new, history)
  else
    NewTask.create(new)
  end
  Shared.backdate(new.key, new.id, new.job, created_at)
  if new.job ~= own_job then
    redis.call('HSET', new.key, 'builtAt', Time.stamp)
  end
end

-- Returns whether a task can't be rebuilt, because its job was changed since the caller read it.
local function is_stale(new)
  return new.job ~= own_job and hmget(space .. 'job:' .. new.job, 'revision') ~= new.jobRevision
end

local function replace_left_out(warnings)
  local kept = {}
  for line in string.gmatch(hmget(run, 'warnings') or '', '[^\n]+\n') do
    kept[#kept + 1] = decoded(line).kind ~= 'agent-left-out' and line or nil
  end
  update(run, { warnings = table.concat(kept) })
  Warnings.add_warnings(run, warnings)
end

if created_at ~= seen_created_at or not RunOrder.is_next(workflow) or waiting_names() ~= seen_waiting then
  return 'STALE_STATE'
elseif plan.failed then
  fail(task_named(plan.failed), plan.why)
  return 'OK'
end
for _, name in ipairs(plan.names) do
  if plan.copies[name] and redis.call('EXISTS', task_named(name).key) == 1 then
    return 'STALE_STATE'
  end
end
for _, new in ipairs(rebuilt) do
  if is_stale(new) then
    return 'STALE_STATE'
  end
end
if parent and not Budget.spend_budget(parent, #plan.names, budget) then
  return 'OVER_BUDGET'
end

for _, name in ipairs(plan.removed) do
  remove(task_named(name))
end
for _, name in ipairs(plan.names) do
  if plan.copies[name] then
    copy(task_named(plan.copies[name]), name)
  end
end
for _, name in ipairs(plan.names) do
  local task, of_step = task_named(name), plan.steps[string.match(name, '^[^.]*')]
  update(task.key, of_step)
  update(task.key, plan.tasks[name] or {})
  if task.status ~= 'PENDING' then
    Archive.queue_for_archive(task.id, task.key)
  elseif of_step.needs or plan.copies[name] then
    -- `judge` looks at it next, and finds the task to wait for.
    Needs.wait_for_needs(task.key, task.id)
  end
end
redis.call('HSET', run, 'tasks', table.concat(plan.names, ' '), 'each', plan.each)
replace_left_out(plan.warnings)
if plan.authors[1] then
  redis.call('HSET', run, 'writtenBy', cjson.encode(People.union(decoded(hmget(run, 'writtenBy')), plan.authors)))
end
RunOrder.give_turn(workflow)
for _, new in ipairs(rebuilt) do
  rebuild(new)
end
return 'OK'
