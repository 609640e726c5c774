-- The functions for the hold, for notifications and for the agents of stage 5. They keep tasks from starting, or act
-- when tasks end.

-- Returns whether the system was restored from a backup and not resumed yet. Nothing may start then.
local function on_hold()
  return redis.call('EXISTS', space .. 'restore:hold') == 1
end

-- Leave a note from which notifications may follow; who is notified, and of what, is decided later.
local NOTES_KEPT = 100000
local function notable(note)
  note.at = stamp
  redis.call('RPUSH', space .. 'notifications:ended', cjson.encode(note))
  -- In stages without task-managers that answer calls, nobody reads them.
  redis.call('LTRIM', space .. 'notifications:ended', -NOTES_KEPT, -1)
end

-- Stores a notification with these fields and values for `kept` ms, unless it exists. `due` and `all` are its indexes.
-- A project has its own queue, so that its receivers delay no other project.
local function add_notification(prefix, due, all, kept, id, ...)
  if redis.call('EXISTS', prefix .. id) == 0 then
    redis.call('HSET', prefix .. id, 'id', id, 'state', 'waiting', 'tries', 0, 'createdAt', stamp, ...)
    delete_after(prefix .. id, kept)
    local project = fields(prefix .. id, 'project')[1]
    local own = project and space .. 'notifications:of:' .. project or nil
    if project then
      due = space .. 'notifications:due:of:' .. project
      redis.call('SADD', space .. 'notifications:projects', project)
      delete_after(own, kept)
    end
    redis.call('ZADD', due, now, id)
    for _, list in ipairs({ all, own }) do
      redis.call('ZADD', list, now, id)
      redis.call('ZREMRANGEBYSCORE', list, '-inf', deletion_waits() and 0 or now - kept)
    end
  end
end

-- Called when a task with the field `linked` ends. The last arguments are its fields of these names.
local function on_end(task, id, after, notify, notifies, approval, followed)
  if approval then
    -- An approval is used up by the task's end, so that no way back needs to remember it.
    redis.call('HSET', task, 'unapproved', 1)
    redis.call('ZREM', space .. 'approvals:waiting', id)
  end
  local workflow_status
  if followed or notifies == 'workflow' then
    local workflow = fields(task, 'workflow')[1]
    local status = not workflow and after or workflow_end(workflow)
    if status and followed then
      on_run_end(workflow and 'workflow:' .. workflow or 'task:' .. id, status)
    end
    -- Only the last task of a workflow leaves a note for the whole.
    notifies, workflow_status = status and notifies, workflow and status or nil
  end
  if not (notify or notifies) then
    return
  end
  local names = { 'name', 'workflow', 'attempt', 'agent', 'reason', 'exitCode', 'error', 'notify', 'notifies',
    'notifiesSuccess', 'warnings', 'job', 'project' }
  local values = fields(task, unpack(names))
  local note = { taskId = id, status = after, workflowStatus = workflow_status }
  for i, name in ipairs(names) do
    note[name] = values[i] or nil
  end
  -- Where nothing can have failed before, a success is no news, unless a receiver asks for it. Runs of a schedule count
  -- together.
  local first = note.attempt == '1' and not string.match(id, '%.%d%d%d%d%d%d%d%dT%d%d%d%d%d%dZ')
  local receivers = note.notify or note.project and redis.call('HGET', space .. 'projects:all', note.project)
  local asked = note.notifiesSuccess or string.find(receivers or '', '"succeeded"', 1, true)
  if after ~= 'SUCCESS' or note.notifies == 'workflow' or not first or asked or concerns_warnings(note) then
    notable(note)
  end
end

-- Takes a ready task out of the queue for a while, because the agent of stage 1 would ignore its fields of stage 5.
local function leave_to_its_agents(task, id)
  redis.call('HSET', task, 'waiting', '{"because":"it has fields of stage 5, and waits for an agent of that stage"}')
  redis.call('HDEL', task, 'waitingIds')
  redis.call('ZADD', space .. 'queue:delayed', now + LOOK_AGAIN, id)
end

-- Returns whether two tables have the same labels.
local function same_labels(first, second)
  for _, labels in ipairs({ first, second }) do
    for name in pairs(labels) do
      if first[name] ~= second[name] then
        return false
      end
    end
  end
  return true
end

-- Returns whether the caller has the name of a joined agent, but the fields of its lease from ARGV[from] on have no
-- `joined`. `key` is agents:joined, or nil.
local function name_is_reserved(key, from)
  local reserved = key and redis.call('HEXISTS', key, by) == 1
  for at = from, #ARGV, 2 do
    reserved = reserved and ARGV[at] ~= 'joined'
  end
  return reserved
end

-- Returns whether any job has ever had an approval.
local approvals_used
local function uses_approvals()
  approvals_used = approvals_used or redis.call('SISMEMBER', space .. 'features:used', 'approval')
  return approvals_used == 1
end

-- Returns whether a task that was in the queue still needs an approval. `promote` then looks after it. `job` is that of
-- a task that has not started yet.
local function keeps_waiting(id, unapproved, job)
  if job and not unapproved then
    unapproved = uses_approvals() and follow_present_rule(id)
  end
  return unapproved and redis.call('ZADD', space .. 'queue:delayed', now, id)
end

-- Returns the large value that an agent has uploaded before its report, and the status, reason and error to store.
local function uploaded_value(id, attempt, status, reason, error_text)
  local key = space .. 'value:' .. id .. ':' .. attempt
  local value = redis.call('HGET', key, 'checked')
  redis.call('DEL', key)
  if value or status ~= 'SUCCESS' then
    return value or '', status, reason, error_text
  end
  return '', 'FAILED', 'EXECUTOR_ERROR', "its value did not reach dts. See the agent's log, then retry the task"
end
