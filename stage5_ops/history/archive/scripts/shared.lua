-- What the archive's scripts share. They find their tasks in the store, so they build all keys.
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

local archive = space .. 'archive:'

-- Returns whether the caller's archive is the store's. If not, a script returns nil and changes nothing.
local function bound(archive_id)
  return redis.call('GET', archive .. 'id') == archive_id
end

-- Returns the ids in a sorted set whose score is at most `before`.
local function due_in(key, before, limit)
  return redis.call('ZRANGE', key, '-inf', before, 'BYSCORE', 'LIMIT', 0, limit)
end

-- Returns the first and last attempt whose log can be in Redis. Returns nothing if the task's number is invalid.
local MOST_ATTEMPTS = 1000000
local function attempts_in_redis(task)
  local last, left = hmget(task, 'attempt', 'outputLeft')
  last = string.match(last or '', '^%d+$') and tonumber(last)
  if last and last <= MOST_ATTEMPTS then
    return (tonumber(left or 0) or 0) + 1, last
  end
end

-- Deletes the logs of a task, and notes that in its hash.
local function drop_logs(task)
  local first, last = attempts_in_redis(task)
  for attempt = first, last do
    redis.call('UNLINK', task .. ':log:' .. attempt, task .. ':tail')
  end
  redis.call('HSET', task, 'outputLeft', last)
end

-- Returns whether an ended task has changed without a new revision. Releases from before the archive did that.
local function changed_unnoticed(revision, updated)
  return (Time.instant(updated or '') or 0) > (tonumber(revision or 0) or 0)
end

-- Queues a task again, or for the first time.
local function queue_again(id, task)
  if changed_unnoticed(hmget(task, 'revision', 'updatedAt')) then
    -- Its time can be in the future, if the clock was set back.
    redis.call('HSET', task, 'revision', string.format('%d', Time.instant(redis.call('HGET', task, 'updatedAt'))))
  end
  if redis.call('TYPE', task).ok == 'hash' then
    Archive.queue_for_archive(id, task)
  else
    redis.call('ZADD', archive .. 'queue', 'NX', Time.now_text, id)
  end
end

-- Returns the archived revision and the creation time (ms) of a task that has ended and not changed since it was archived.
local function archived_revision(id, task)
  local status, revision, archived, created, updated =
    hmget(task, 'status', 'revision', 'archived', 'createdAt', 'updatedAt')
  if not (Status.final[status] and revision and revision == archived) then
    return
  end
  created = Time.instant(created or '')
  if created and attempts_in_redis(task) and not changed_unnoticed(revision, updated) then
    return tonumber(revision), created
  end
  queue_again(id, task)
end

-- Returns id -> revision of the tasks that the caller has looked up in the database; 0 if a task is not there.
-- The arguments from `first` on are id, revision, ...
local function parse_revisions(first)
  local in_database = {}
  for at = first, #ARGV, 2 do
    in_database[ARGV[at]] = tonumber(ARGV[at + 1])
  end
  return in_database
end

-- Returns whether the caller has just seen this revision of a task in the database.
-- A task that the caller has not looked up is added to `unchecked`. One that the database lacks is queued again.
local unchecked = {}
local function confirmed(in_database, id, task, revision, created)
  if not in_database[id] then
    unchecked[#unchecked + 1] = { id, created }
  elseif in_database[id] < revision then
    queue_again(id, task)
  end
  return in_database[id] and in_database[id] >= revision
end

-- Returns the ids of a workflow's tasks, without its items.
local function members_of(workflow)
  local ids = {}
  for name in string.gmatch(Workflows.step_names(space .. 'workflow:' .. workflow), '%S+') do
    ids[#ids + 1] = workflow .. '.' .. name
  end
  return ids
end

-- Returns the new score of a task that has to stay, with which it is due again in 20 s at most. In a full batch, it
-- has to make room for those behind it. A crowded store is scanned each second, which would look at it too often.
local function postponed(before, full, crowded)
  return before + (crowded and 10000 or math.max(full and 1000 or 0, math.min(20000, Time.now - before)))
end

-- Changes the number of tasks that are only in the archive, because this task leaves Redis or comes back.
local function count_left(task, status, change)
  local project = ProjectIndexes.indexed_under(task)
  redis.call('HINCRBY', archive .. 'counts', status, change)
  if project then
    redis.call('HINCRBY', archive .. 'projects', project .. ':' .. status, change)
  end
end

return {
  bound = bound, due_in = due_in, attempts_in_redis = attempts_in_redis, drop_logs = drop_logs,
  changed_unnoticed = changed_unnoticed, queue_again = queue_again, archived_revision = archived_revision,
  parse_revisions = parse_revisions, unchecked = unchecked, confirmed = confirmed, members_of = members_of,
  postponed = postponed, count_left = count_left,
}
