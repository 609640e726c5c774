-- retry: runs a FAILED or CANCELLED task again, with all its retries and without its progress. Attempt numbers continue.
-- Its followers wait for their needs again: tasks that need it and were skipped, or have `when: always` or
-- `when: failure`, and the followers of those. No other SUCCESS becomes PENDING, unless a hook adds it.
-- The followers are found in the store, so the script builds their keys.
-- Returns per task
--         OK
--         SAME         it waits already because of a retry
--         STALE_STATE  it has not ended, a task that needs it or a follower is ready or running, or a hook refuses
--         TERMINAL     it succeeded
--         FULL         there is no room for it, or for its workflow
--         NOT_FOUND
--         or another answer of the hook reserve.retry
-- A dry run changes nothing. After the answers, it returns the ids that would run again, separated by blanks, and then
-- those of them that start afresh because their work was undone.
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Needs = require 'lib.needs'
local Queue = require 'lib.queue'
local RetryRoom = require 'lib.retry_room'
local Status = require 'lib.status'
local Workflows = require 'lib.workflows'

local pending, wakeup, delayed, expiring = unpack(KEYS, 8, 11)
local count = (#KEYS - 11) / 2
local call = {
  vouched = ARGV[3], -- '1' if an admin has named these tasks
  bound = ARGV[4] ~= '0' and tonumber(ARGV[4]), -- the most tasks that may wait, in a bulk retry
  together = ARGV[count + 5] == 'together', -- retry all of them, or none
  round = ARGV[count + 6] ~= '' and ARGV[count + 6] or nil, -- from a step that retries its child run, without a bound
  repair = ARGV[count + 7] ~= '' and ARGV[count + 7] or nil, -- this and the next are for the hooks
  no_followers = ARGV[count + 8] == 'no followers',
  dry = ARGV[count + 9] == 'dry run',
}
local FIELDS = { 'status', 'attempt', 'reason', 'exitCode', 'error', 'result', 'returned', 'needs', 'workflow', 'progress',
  unpack(Hooks.fields.retry) }
local function request(n)
  local key, history, id = KEYS[10 + 2 * n], KEYS[11 + 2 * n], ARGV[4 + n]
  return id, key, history
end

local named = {}
for n = 1, count do
  named[n] = request(n)
end
call.named = named
local has_room = call.bound and RetryRoom.retry_room(call.bound, named)

local function key_of(id)
  return space .. 'task:' .. id
end

-- Returns id -> lists of the workflow's tasks that need it. Shards have the same needs, so they share one list.
local graphs = {}
local function graph_of(workflow)
  if not graphs[workflow] then
    local graph, lists = {}, {}
    for name in string.gmatch(Workflows.step_names(space .. 'workflow:' .. workflow), '%S+') do
      local id = workflow .. '.' .. name
      local needs = hmget(key_of(id), 'needs') or ''
      if not lists[needs] then
        lists[needs] = {}
        for _, need in ipairs(decoded(needs)) do
          graph[need] = graph[need] or {}
          table.insert(graph[need], lists[needs])
        end
      end
      table.insert(lists[needs], id)
    end
    graphs[workflow] = graph
  end
  return graphs[workflow]
end

-- Returns lists of the tasks that depend on this one: those outside of workflows, the hooks', and those of its workflow.
local function dependents_of(id, plan)
  local task, outside = key_of(id), {}
  for _, other in ipairs(redis.pcall('SMEMBERS', task .. ':needed')) do
    -- The id may belong to a new task by now.
    if string.find(hmget(key_of(other), 'needs') or '', '"' .. id .. '"', 1, true) then
      outside[#outside + 1] = other
    end
  end
  local workflow = hmget(task, 'workflow')
  local waiting = Hooks.may_retry.waiting_steps(id, workflow, plan)
  return { outside, Hooks.may_retry.dependents(task), waiting, unpack(workflow and graph_of(workflow)[id] or {}) }
end

-- Returns whether a skipped task will be skipped again, because its cause has not changed.
local function stays_skipped(id)
  local cause = string.match(hmget(key_of(id), 'cause') or '', ' (%S+)$')
  local status = cause and hmget(key_of(cause), 'status')
  return cause and (not status or Status.final[status] and status ~= 'SUCCESS')
end

-- Returns the plan for a retry of these `ids`: their `followers`, and the tasks of workflows that need one of them, but
-- have succeeded and are `kept`. Returns nothing if a task that needs one of them is ready or running: a clean-up must
-- not run beside the work that it cleans up after.
local function plan_for(ids)
  local followers, kept, queue, seen = {}, {}, {}, {}
  local function follow(id, follows)
    followers[#followers + 1], queue[#queue + 1], seen[id] = { id = id, follows = follows }, id, true
  end
  local plan = { ids = ids, followers = followers, kept = kept, follow = follow, graph_of = graph_of }
  for _, id in ipairs(ids) do
    if not stays_skipped(id) then
      queue[#queue + 1], seen[id] = id, true
    end
  end
  local at = 1
  while queue[at] do
    for _, list in ipairs(dependents_of(queue[at], plan)) do
      for _, id in ipairs(seen[list] and {} or list) do
        local status, waits, reason, when, deleted, workflow =
          hmget(key_of(id), 'status', 'waitsFor', 'reason', 'when', 'deleted', 'workflow')
        if when == 'failure' and not Hooks.may_retry.clean_up(id, workflow, plan) then
          return
        elseif when == 'always' and workflow then
          Hooks.may_retry.tear_down(id, workflow, plan)
        end
        if status and not deleted and not seen[id] then
          if Status.final[status] and (reason == 'SKIPPED' or when == 'always' or when == 'failure') then
            follow(id, queue[at])
          elseif status == 'PENDING' and waits then
            queue[#queue + 1] = id
          elseif not Status.final[status] then
            return
          elseif status == 'SUCCESS' and workflow then
            kept[#kept + 1] = id
          end
        end
        seen[id] = true
      end
      seen[list] = true
    end
    at = at + 1
    if not queue[at] then
      Hooks.may_retry.set_ups(plan)
    end
  end
  return plan
end

-- Returns the old result as a member of a history entry. The history keeps it, except for a large value.
local function old_result(task)
  return ',"was":{"reason":' .. cjson.encode(task.reason or '') .. ',"exitCode":' .. cjson.encode(task.exitCode or '')
    .. ',"error":' .. cjson.encode(task.error or '') .. ',"result":' .. cjson.encode(task.result or '')
    .. (task.progress and ',"progress":' .. cjson.encode(task.progress) or '')
    .. (task.returned and #task.returned <= 65536 and ',"returned":' .. cjson.encode(task.returned) or '') .. '}'
end

-- Sets an ended task to PENDING. `follows` is the other task that runs again, if that is the cause.
local reopened = {}
local function reopen(id, follows)
  if reopened[id] then
    return
  end
  reopened[id] = true
  local task = Status.read(id, key_of(id), key_of(id) .. ':history', FIELDS)
  local note = Hooks.retried.conditions(task, follows, call)
  local detail = old_result(task) .. (follows and ',"follows":' .. cjson.encode(follows) or '') .. note
  Attempts.forget_result(task.key)
  redis.call('HDEL', task.key, 'cancelRequested', 'startedAt', 'finishedAt', 'waiting', 'waitingIds', 'limitedBy',
    'warnings', 'progress', 'progressInfo')
  Status.move(id, task.key, task.status, 'PENDING', 'failures', 0, 'lost', 0)
  redis.call('RPUSH', task.history, History.entry('retry', task.status, 'PENDING', task.attempt, detail))
  Deadlines.set_deadline(expiring, task.key, id, true)
  if task.workflow then
    -- The next cancel is a first one again, and spares the clean-up.
    redis.call('HDEL', space .. 'workflow:' .. task.workflow, 'cancelled', 'ancestorCancelled')
  end
  local is_held = Hooks.retried.task(task, call)
  if task.needs or is_held then
    Needs.wait_for_needs(task.key, id, task.needs, task.workflow)
  elseif Hooks.pass_or_hold.retried_task(task) then
    -- A task that was cancelled before its due time still waits for that time.
    Queue.enqueue(delayed, pending, wakeup, id, Queue.due_and_priority(task.key))
  end
end

local planned, afresh = {}, {}
local function note_planned(plan)
  for n = 1, #plan.ids + #plan.followers do
    local id = plan.ids[n] or plan.followers[n - #plan.ids].id
    planned[#planned + 1] = id
    afresh[#afresh + 1] = plan.afresh and plan.afresh[id] and id or nil
  end
end

-- Retries these ended tasks with their followers, or changes nothing. Returns the answer.
local function retry(wanted)
  local first, ids = wanted[1], Hooks.may_retry.tasks(wanted)
  local plan = ids and plan_for(ids)
  if not plan then
    return 'STALE_STATE'
  end
  local refusal = Hooks.reserve.retry(plan, first, call)
  if call.dry then
    note_planned(plan)
    return refusal or 'OK'
  elseif refusal then
    return refusal
  elseif has_room and not has_room(first, #ids + #plan.followers) then
    return 'FULL'
  end
  Hooks.retried.accepted_plan(plan, call)
  for _, id in ipairs(ids) do
    reopen(id)
  end
  for _, follower in ipairs(plan.followers) do
    reopen(follower.id, follower.follows)
  end
  Hooks.retried.plan(plan, reopened)
  return 'OK'
end

-- Returns whether nothing has happened to a task since a retry, except for the notes of features.
local function just_retried(history)
  local retried = false
  for _, one in ipairs(redis.call('LRANGE', history, -3, -1)) do
    local verb = string.match(one, '"verb":"(%a+)"')
    retried = verb == 'retry' or retried and (verb == 'ask' or verb == 'late' or verb == 'files')
  end
  return retried
end

-- Returns OK if the task's own status allows a retry.
local function check(key, history)
  local status, deleted = hmget(key, 'status', 'deleted')
  if not status or deleted then
    return 'NOT_FOUND'
  elseif status == 'PENDING' and just_retried(history) then
    return 'SAME'
  elseif not Status.final[status] then
    return 'STALE_STATE'
  end
  return status == 'SUCCESS' and 'TERMINAL' or 'OK'
end

local answers, wanted, asked = {}, {}, {}
for n = 1, count do
  local id, key, history = request(n)
  -- A task that followed an earlier one of this call was retried by this call, too.
  answers[n] = reopened[id] and not asked[id] and 'OK' or check(key, history)
  asked[id] = true
  if answers[n] == 'OK' and call.together then
    wanted[#wanted + 1] = id
  elseif answers[n] == 'OK' and not reopened[id] then
    answers[n] = retry({ id })
  end
end
local outcome = wanted[1] and retry(wanted) or 'OK'
if outcome ~= 'OK' then
  for n = 1, count do
    answers[n] = outcome
  end
end
if call.dry then
  answers[count + 1], answers[count + 2] = table.concat(planned, ' '), table.concat(afresh, ' ')
  return answers
end
Hooks.retried.all(call)
return answers
