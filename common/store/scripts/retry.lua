-- retry: runs a FAILED or CANCELLED task again, with all its retries. Attempt numbers continue.
-- Its followers wait for their needs again: tasks that need it and were skipped, or have `when: always` or
-- `when: failure`, and the followers of those. If a follower has rolled a task back (stage5/rollbacks.lua), that task
-- and all steps after it follow too. No other SUCCESS becomes PENDING.
-- KEYS    8 queue:pending  9 bell:pending  10 queue:delayed  11 tasks:expiring
--         then per task: hash, history
--         The followers are found in the store, so the script builds their keys.
-- ARGV    3 '1' if an admin has named this run, for `stage5.on_retry`  4 the most tasks that may wait; 0 for any number
--         then per task: id
--         then optionally 'together': retry all of them, or none; then the round of a step that retries its child run
-- Returns per task OK; SAME: it waits already because of a retry; STALE_STATE: it has not ended, or a task that needs
--         it or a follower is ready or running, or `stage5.parent_refuses`, or `stage5.is_left_behind`;
--         TERMINAL: it succeeded; NOT_FOUND;
--         ARCHIVED: stage 5 must bring it or a follower back first; FULL: there is no room for it, or for its workflow;
--         or, if ARGV[4] is 0, {FULL, the reason} for a quota of stage 5
local Approvals = require 'stage5.approvals'
local Archived = require 'stage5.archived'
local Attempts = require 'lib.attempts'
local Beginnings = require 'stage5.beginnings'
local Borders = require 'stage5.borders'
local Deadlines = require 'lib.deadlines'
local Descendants = require 'stage5.descendants'
local Ends = require 'stage5.ends'
local GroupPlaces = require 'stage5.group_places'
local Groups = require 'stage5.groups'
local History = require 'lib.history'
local Items = require 'stage5.items'
local Needs = require 'lib.needs'
local Queue = require 'lib.queue'
local Quotas = require 'stage5.quotas'
local RetryRoom = require 'lib.retry_room'
local Rollbacks = require 'stage5.rollbacks'
local Runs = require 'stage5.runs'
local Status = require 'lib.status'
local Steps = require 'stage5.steps'
local Warnings = require 'stage5.warnings'
local Workflows = require 'lib.workflows'

local count = (#KEYS - 11) / 2
local together = ARGV[count + 5] == 'together'
local named = {}
for i = 1, count do
  named[i] = ARGV[i + 4]
end
local has_room = ARGV[4] ~= '0' and RetryRoom.retry_room(tonumber(ARGV[4]), named)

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
      local needs = fields(key_of(id), 'needs') or ''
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

-- Returns lists of the tasks that need this one: those outside of workflows, those that its failure has skipped in its
-- group, and those of its workflow.
local skipped_members = {}
local function dependents_of(id)
  local task, outside = key_of(id), {}
  for _, other in ipairs(redis.pcall('SMEMBERS', task .. ':needed')) do
    -- The id may belong to a new task by now.
    if string.find(fields(key_of(other), 'needs') or '', '"' .. id .. '"', 1, true) then
      outside[#outside + 1] = other
    end
  end
  local workflow, status, group, waves = fields(task, 'workflow', 'status', 'group', 'waves')
  group = (status == 'FAILED' or waves) and group
  if group then
    skipped_members[group] = skipped_members[group] or GroupPlaces.skipped_by_stop(group)
  end
  return { outside, group and skipped_members[group] or {}, unpack(workflow and graph_of(workflow)[id] or {}) }
end

-- Returns whether a skipped task will be skipped again, because its cause has not changed.
local function stays_skipped(id)
  local cause = string.match(fields(key_of(id), 'cause') or '', ' (%S+)$')
  local status = cause and fields(key_of(cause), 'status')
  return cause and (not status or Status.final[status] and status ~= 'SUCCESS')
end

-- Returns the followers of these tasks, each as {id, the task that it follows}. Returns nothing if a task that needs
-- one of them is ready or running: a clean-up must not run beside the work that it cleans up after.
-- The same holds if `stage5.undoes_its_run`.
-- Also returns the tasks of workflows that need one of them, but have succeeded and are not repeated; and the set of
-- tasks that start afresh because of a rollback.
local function followers_of(ids)
  local followers, kept, queue, seen = {}, {}, {}, {}
  local afresh, redone_lists = {}, {}
  local function redo(id, follows)
    local status, deleted, workflow = fields(key_of(id), 'status', 'deleted', 'workflow')
    if afresh[id] or deleted or not workflow then
      return
    end
    afresh[id] = true
    if Status.final[status] then
      followers[#followers + 1], queue[#queue + 1], seen[id] = { id, follows }, id, true
    end
    for _, list in ipairs(graph_of(workflow)[id] or {}) do
      for _, later in ipairs(redone_lists[list] and {} or list) do
        redo(later, id)
      end
      redone_lists[list] = true
    end
  end
  for _, id in ipairs(ids) do
    if not stays_skipped(id) then
      queue[#queue + 1], seen[id] = id, true
    end
  end
  local at = 1
  while queue[at] do
    for _, list in ipairs(dependents_of(queue[at])) do
      for _, id in ipairs(seen[list] and {} or list) do
        local status, waits, reason, when, deleted, workflow =
          fields(key_of(id), 'status', 'waitsFor', 'reason', 'when', 'deleted', 'workflow')
        local undone = when == 'failure' and Rollbacks.undone_by(key_of(id))
        if undone then
          redo(undone, id)
        elseif when == 'failure' and Rollbacks.undoes_its_run(key_of(id), workflow) then
          return
        end
        if status and not deleted and not seen[id] then
          if Status.final[status] and (reason == 'SKIPPED' or when == 'always' or when == 'failure') then
            followers[#followers + 1], queue[#queue + 1] = { id, queue[at] }, id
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
  end
  for i = #kept, 1, -1 do
    if afresh[kept[i]] then
      table.remove(kept, i)
    end
  end
  return followers, kept, afresh
end

-- Sets an ended task to PENDING. `follows` is the needed task or the rollback that runs again, if that is the cause.
local reopened, failed_members = {}, {}
local function reopen(id, follows)
  if reopened[id] then
    return
  end
  reopened[id] = true
  local task = key_of(id)
  local found = { fields(task, 'status', 'attempt', 'reason', 'exitCode', 'error', 'result', 'needs', 'workflow',
    'returned', 'approval', 'job', 'submittedBy') }
  local status, needs, workflow = found[1], found[7], found[8]
  local held_back, note = Approvals.on_retry(task, workflow, found[10], found[11], ARGV[3], follows and not together,
    ARGV[count + 6])
  -- The old result leaves the hash; the history keeps it, except for a large value.
  local detail = ',"was":{"reason":' .. cjson.encode(found[3] or '') .. ',"exitCode":' .. cjson.encode(found[4] or '')
    .. ',"error":' .. cjson.encode(found[5] or '') .. ',"result":' .. cjson.encode(found[6] or '')
    .. (found[9] and #found[9] <= 65536 and ',"returned":' .. cjson.encode(found[9]) or '') .. '}'
    .. (follows and ',"follows":' .. cjson.encode(follows) or '') .. (note or '')
  Attempts.forget_result(task)
  if workflow then
    Beginnings.keep_beginning(task)
  end
  redis.call('HDEL', task, 'cancelRequested', 'startedAt', 'finishedAt', 'waiting', 'waitingIds', 'limitedBy', 'warnings')
  Status.move(id, task, status, 'PENDING', 'failures', 0, 'lost', 0)
  redis.call('RPUSH', task .. ':history', History.entry('retry', status, 'PENDING', found[2], detail))
  Deadlines.set_deadline(KEYS[11], task, id, true)
  Runs.follow_late_run(id, workflow)
  if workflow then
    -- The next cancel is a first one again, and spares the clean-up.
    redis.call('HDEL', space .. 'workflow:' .. workflow, 'cancelled', 'ancestorCancelled')
  end
  if found[12] then
    Descendants.open_descendant(id, found[12])
  end
  local group, step = fields(task, 'group', 'itemOf')
  if step then
    Items.on_item_retry(task, step)
    needs = nil
  end
  if group then
    Groups.hold_member(task, id, group)
    failed_members[group] = failed_members[group] or {}
    if status == 'FAILED' then
      table.insert(failed_members[group], id)
    end
  end
  local unresolved = workflow and Steps.resolve_again(task)
  if needs or group then
    Needs.wait_for_needs(KEYS[10], task, id, needs, workflow)
  elseif unresolved then
    Steps.wait_for_server(id)
  elseif held_back then
    Approvals.wait_for_approval(id, task)
  else
    -- A task that was cancelled before its due time still waits for that time.
    Queue.wait_in_turn(KEYS[10], KEYS[8], KEYS[9], id, Queue.turn(task))
  end
end

-- Retries these ended tasks with their followers, or changes nothing. Returns the answer.
local function retry(ids)
  local first = ids[1]
  ids = Items.with_items_and_steps(ids)
  local followers, kept, afresh = followers_of(ids or {})
  if not (ids and followers) then
    return 'STALE_STATE'
  end
  Items.add_following_items(followers, afresh)
  for i = 1, #ids + #followers + #kept do
    if Archived.is_archived(ids[i] or kept[i - #ids - #followers] or followers[i - #ids][1]) then
      return 'ARCHIVED'
    elseif i <= #ids + #followers and Borders.is_left_behind(key_of(ids[i] or followers[i - #ids][1])) then
      return 'STALE_STATE'
    end
  end
  -- A retry of one run needs only one free place, or a run that is larger than the quota could never be retried.
  local over_quota = first and not (has_room or ARGV[count + 6]) and Quotas.over_max_waiting(Quotas.project_of_task(first), 1)
  if ids[1] and Ends.parent_refuses(key_of(ids[1]), ARGV[count + 6]) then
    return 'STALE_STATE'
  elseif over_quota then
    return { 'FULL', over_quota }
  elseif first and has_room and not has_room(first, #ids + #followers) then
    return 'FULL'
  elseif first and ARGV[count + 6] then
    RetryRoom.use_reserved_room(first, #ids + #followers)
  end
  for _, id in ipairs(ids) do
    reopen(id)
  end
  for _, follower in ipairs(followers) do
    reopen(follower[1], follower[2])
  end
  for id in pairs(afresh) do
    Rollbacks.start_afresh(key_of(id))
  end
  Warnings.warn_of_stale_values(kept, reopened)
  Rollbacks.check_plain_rollbacks(followers)
  return 'OK'
end

-- Returns whether nothing has happened to a task since a retry, except for the notes of stage 5.
local function just_retried(history)
  local retried = false
  for _, one in ipairs(redis.call('LRANGE', history, -3, -1)) do
    local verb = string.match(one, '"verb":"(%a+)"')
    retried = verb == 'retry' or retried and (verb == 'ask' or verb == 'late' or verb == 'files')
  end
  return retried
end

-- Returns OK if the task's own status allows a retry.
local function check(task, history)
  local status, deleted = fields(task, 'status', 'deleted')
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
for i = 1, count do
  local id = named[i]
  -- A task that followed an earlier one of this call was retried by this call, too.
  answers[i] = reopened[id] and not asked[id] and 'OK' or check(KEYS[10 + 2 * i], KEYS[11 + 2 * i])
  asked[id] = true
  if answers[i] == 'OK' and together then
    wanted[#wanted + 1] = id
  elseif answers[i] == 'OK' and not reopened[id] then
    answers[i] = retry({ id })
  end
end
local outcome = together and retry(wanted) or 'OK'
if outcome ~= 'OK' then
  for i = 1, count do
    answers[i] = outcome
  end
end
for group, failed in pairs(failed_members) do
  GroupPlaces.resume_group(group, failed)
end
return answers
