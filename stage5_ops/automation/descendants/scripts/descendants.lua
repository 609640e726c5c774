-- The tasks and workflows that tasks submit (stage5_ops/automation/descendants). A family is the first submitting task,
-- or its outermost run, with all descendants.
-- The field `ancestry` is a path that begins with the paths of all ancestors, like 'task:a@1767225600000,3/1/'. Its first
-- part names the head of the family. 'N/' is a submission, and 'N,' a step or an item. So the descendants of a task are
-- one range of descendants:open, whose members are 'PATH ID', even if the tasks between them have left Redis.
local Budget = require 'stage5_ops.automation.jobs.flows.scripts.budget'
local Cancels = require 'stage5_ops.automation.descendants.scripts.cancels'
local History = require 'lib.history'
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Used = require 'stage5_ops.base.store.scripts.used'

-- Returns the path of a task or workflow. If it has none, it gets one, and so do the steps and runs around it.
local function path_of(name)
  local key = space .. name
  local path, step, workflow, parent = hmget(key, 'ancestry', 'itemOf', 'workflow', 'parent')
  if not path then
    local outer = (step or parent) and 'task:' .. (step or parent) or workflow and 'workflow:' .. workflow
    if outer and redis.call('EXISTS', space .. outer) == 1 then
      path = path_of(outer) .. string.format('%d,', redis.call('HINCRBY', space .. outer, 'branches', 1))
    else
      path = name .. '@' .. Time.now_text .. ','
    end
    redis.call('HSET', key, 'ancestry', path)
  end
  return path
end

-- Returns up to `most` members of descendants:open below a path.
local function open_below(path, most)
  return redis.call('ZRANGEBYLEX', space .. 'descendants:open', '[' .. path .. '0', '(' .. path .. ':', 'LIMIT', 0, most)
end

-- Returns whether a task has descendants that have not ended.
-- It removes the members of deleted tasks, and those of ended tasks that an earlier release has left.
local function has_open_descendants(path)
  local members = open_below(path, 20)
  for _, member in ipairs(members) do
    local own, id = string.match(member, '^(%S+) (%S+)$')
    local status, found = hmget(space .. 'task:' .. id, 'status', 'ancestry')
    if found == own and not Status.final[status] then
      return true
    end
    redis.call('ZREM', space .. 'descendants:open', member)
  end
  return #members == 20
end

-- Returns whether the task or workflow with this key descends from the task `parent`.
local function descends(key, parent)
  local path, workflow = hmget(key, 'ancestry', 'workflow')
  local above = hmget(space .. 'task:' .. parent, 'ancestry')
  path = path or workflow and hmget(space .. 'workflow:' .. workflow, 'ancestry')
  return path and above and #path > #above and string.sub(path, 1, #above) == above
end

-- Returns the hash with the `taskCount` of a task's family, and that count.
local function family_count(id)
  local key, nesting = Nesting.family_key(path_of('task:' .. id)), Nesting.nesting_of(id)
  return key, tonumber(hmget(key, 'taskCount') or nesting and Nesting.task_count(nesting) or 1)
end

-- Returns the answer FULL with its reason, unless the submitting attempt may add `count` more tasks. Like a run, a
-- family leaves room for as many other waiting tasks as it has itself, up to half of `bound`.
local GENERATIONS = 1000
local function refuse_descendant(new, count, bound, budget)
  local parent, attempt = new.submittedBy, new.submittedIn
  local function refusal(english, phrase, value)
    return { 'FULL', new.id, cjson.encode({ { string.format(english, value), phrase, value } }) }
  end
  local status, current, cancelled, workflow =
    hmget(space .. 'task:' .. parent, 'status', 'attempt', 'cancelRequested', 'workflow')
  local path = status == 'RUNNING' and current == attempt and cancelled ~= '1' and path_of('task:' .. parent)
  if not path or Cancels.family_cancel_comes(path) or Cancels.cancel_comes(parent)
    or workflow and hmget(space .. 'workflow:' .. workflow, 'ancestorCancelled') then
    return refusal('the task %s can submit no more tasks, because its attempt has ended or was cancelled',
      'family.ended', parent)
  elseif select(2, string.gsub(path, '/', '')) >= GENERATIONS then
    return refusal('tasks have submitted each other for %d generations, which is the limit. '
      .. 'Use a schedule or a loop for work that repeats', 'family.deep', GENERATIONS)
  end
  local _, size = family_count(parent)
  if size + count > Budget.limit_for(parent, budget) then
    return refusal('the first task or its run would have more than %d tasks with all descendants. '
      .. 'Put more work into each task, or ask an admin to raise DTS_RUN_BUDGET', 'family.budget', budget)
  end
  local function lacks_room(most, waiting)
    return waiting + count > most - math.floor(math.min(size, most / 2))
  end
  local project = Quotas.project_of_task(parent)
  local quota = Quotas.quota_of(project, 'maxWaiting')
  local full = lacks_room(bound, redis.call('ZCARD', Status.index.PENDING)) and 'DTS_PENDING_BOUND'
    or quota and lacks_room(quota, ProjectIndexes.count_in_project(project, 'PENDING')) and 'maxWaiting'
  return full and refusal('too many tasks wait, and the remaining places under %s are kept for other work. '
    .. 'Submit more when some tasks have run, or ask an admin to raise that limit', 'family.room', full)
end

-- Adds a new or retried descendant to descendants:open. Its end removes it. Items are reached through their steps.
local function open_descendant(id, parent)
  Used.family_paths[id] = path_of('task:' .. id)
  redis.call('HSET', space .. 'task:' .. id, 'linked', 1, 'submittedBy', parent)
  redis.call('ZADD', space .. 'descendants:open', 0, Used.family_paths[id] .. ' ' .. id)
end

-- The last check of a new task, or a workflow of `count` tasks, that another task submits. Returns the answer
-- of `refuse_descendant`, or else adds it to the family. Then the caller must create it.
local LISTED = 20
local function admit_descendant(new, count, bounds)
  local refusal = refuse_descendant(new, count, bounds.waiting, bounds.budget)
  if refusal then
    return refusal
  end
  local kind, id, parent = new.tasks and 'workflow' or 'task', new.id, new.submittedBy
  local name, task, counter, size = kind .. ':' .. id, space .. 'task:' .. parent, family_count(parent)
  Budget.store_count(counter, size + count, Budget.limit_for(parent, bounds.budget))
  local number = redis.call('HINCRBY', task, 'submittedCount', 1)
  if number <= LISTED then
    redis.call('HSET', task, 'submittedFirst', (hmget(task, 'submittedFirst') or '') .. name .. ' ')
  end
  redis.call('HSET', space .. name, 'ancestry', path_of('task:' .. parent) .. string.format('%d/', number))
  if kind == 'task' then
    open_descendant(id, parent)
  end
end

-- Notes that the descendants below a path must be cancelled. Returns whether there are any.
local function cancel_descendants(path)
  return has_open_descendants(path) and redis.call('HSET', space .. 'descendants:cancels', path, by)
end

-- Cancels a batch of the noted descendants, first those below `path`, with the function `cancel` of cancel.lua. The others
-- can neither be assigned nor submit until a task-manager has cancelled them. Steps with `when: always` still run.
local function pass_cancels_on(cancel, path)
  local key, own, left = space .. 'descendants:cancels', History.author.json, 200
  path = path or redis.call('HRANDFIELD', key)
  while path and left > 0 do
    local members = open_below(path, left)
    History.author.json = cjson.encode(redis.call('HGET', key, path))
    for _, member in ipairs(members) do
      local its_path, id = string.match(member, '^(%S+) (%S+)$')
      local task = space .. 'task:' .. id
      local found, workflow, when = hmget(task, 'ancestry', 'workflow', 'when')
      if found == its_path and workflow then
        redis.call('HSET', space .. 'workflow:' .. workflow, 'cancelled', 1, 'ancestorCancelled', 1)
      end
      if found == its_path and not (workflow and when == 'always') then
        cancel(task, task .. ':history', id)
      end
      redis.call('ZREM', space .. 'descendants:open', member)
    end
    if #members < left then
      redis.call('HDEL', key, path)
    end
    path, left = redis.call('HRANDFIELD', key), left - #members - 1
  end
  History.author.json = own
end

return {
  has_open_descendants = has_open_descendants, descends = descends, open_descendant = open_descendant,
  admit_descendant = admit_descendant, cancel_descendants = cancel_descendants, pass_cancels_on = pass_cancels_on,
}
