-- bring_back: copies archived tasks and workflows into Redis again, ended as they were. Their logs stay in the archive.
-- Of a task that is still in Redis it adds only the `result`. All of them then stay for another retention.
-- Returns OK; STALE_STATE: the archive has a newer revision by now; CONFLICT: a newer task or workflow has one of the
--         ids. With these two, nothing was changed.
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'

local state, stubs = space .. 'archive:state', space .. 'archive:stubs'
local kept, output = space .. 'archive:kept', space .. 'archive:output'
-- `deleted` has the ids of stubs that the archive no longer has, separated by blanks.
local archive_id, deleted = unpack(ARGV, 3, 4)
local first_request = 5
-- Returns a task or workflow. A workflow comes before its tasks.
local function request(at)
  -- `name` is its key without the namespace, the times are in ms, and `needed` lists the tasks that need it.
  local name, created, ended, revision, needed, hash_length, history_length = unpack(ARGV, at, at + 6)
  -- Field, value, ... of its hash follow, and then the entries of its history.
  local history_at = at + 7 + hash_length
  return { name = name, key = space .. name, created = created, ended = ended, revision = revision, needed = needed,
    hash_at = at + 7, history_at = history_at, last = history_at + history_length - 1 }
end
local function add_missing_fields(key, item, only)
  for at = item.hash_at, item.history_at - 1, 2 do
    local field = ARGV[at]
    if not only or field == only then
      redis.call('HSETNX', key, field, ARGV[at + 1])
    end
  end
end
local function add_history(key, item)
  for at = item.history_at, item.last do
    redis.call('RPUSH', key, ARGV[at])
  end
end

if not Shared.bound(archive_id) then
  return
end
local items, at = {}, first_request
while at <= #ARGV do
  local item = request(at)
  at = item.last + 1
  local created, archived, stub, result_left = hmget(item.key, 'createdAt', 'archived', 'stub', 'resultLeft')
  local exists = redis.call('EXISTS', item.key) == 1
  if exists and Time.instant(created or '') ~= tonumber(item.created) then
    return 'CONFLICT'
  elseif (stub or result_left) and (tonumber(archived or 0) or 0) > tonumber(item.revision) then
    return 'STALE_STATE'
  end
  item.whole, item.result_left = exists and not stub, result_left
  items[#items + 1] = item
end

-- A stub's own fields are newer than the archive's, and so is a revision that waits in the queue.
local function write_hash(item)
  add_missing_fields(item.key, item)
  redis.call('HDEL', item.key, 'stub', 'deleted')
  redis.call('ZREM', stubs, item.name)
end

local function restore_run(job, item)
  local place, created = unpack(decoded(hmget(space .. 'job:' .. job, 'movedRuns'))[item.name] or {})
  redis.call('ZADD', space .. 'job:' .. job .. ':runs', created == tonumber(item.created) and place or item.created,
    item.name)
  local number = tonumber(hmget(item.key, 'jobNumber') or '')
  if number then
    redis.call('ZADD', space .. 'job:' .. job .. ':numbers', number, item.name)
  end
end

local function restore_workflow(item, id)
  write_hash(item)
  redis.call('ZADD', space .. 'workflows:all', item.created, id)
  ProjectIndexes.index_by_project(item.key, id, space .. 'workflows:all', item.created)
  local job = redis.call('HGET', item.key, 'job')
  if job and redis.call('EXISTS', space .. 'job:' .. job) == 1 then
    restore_run(job, item)
  end
end

local function restore_task(item, id)
  local task = item.key
  write_hash(item)
  local status, attempt, job, workflow, request_id, digest =
    hmget(task, 'status', 'attempt', 'job', 'workflow', 'requestId', 'digest')
  redis.call('HSETNX', task, 'revision', item.revision)
  redis.call('HSETNX', task, 'archived', item.revision)
  redis.call('HSET', task, 'outputLeft', attempt)
  add_history(task .. ':history', item)
  for other in string.gmatch(item.needed, '%S+') do
    redis.call('SADD', task .. ':needed', other)
  end
  redis.call('ZADD', Status.index[status], item.ended, id)
  redis.call('ZADD', space .. 'tasks:all', item.created, id)
  ProjectIndexes.index_by_project(task, id, Status.index[status], item.ended)
  ProjectIndexes.index_by_project(task, id, space .. 'tasks:all', item.created)
  if job and redis.call('EXISTS', space .. 'job:' .. job) == 1
    and not (workflow and hmget(space .. 'workflow:' .. workflow, 'job') == job) then
    restore_run(job, item)
  end
  if (request_id or '') ~= '' and not redis.call('SET', space .. 'request:' .. request_id, id .. ' ' .. (digest or ''), 'NX')
    and string.match(redis.call('GET', space .. 'request:' .. request_id), '^%S+') ~= id then
    -- A newer task has it.
    redis.call('HSET', task, 'requestId', '')
  end
  Shared.count_left(task, status, -1)
  -- A count that is under way has to begin again.
  redis.call('HDEL', state, 'counting')
end

for _, item in ipairs(items) do
  local kind, id = string.match(item.name, '^(%l+):(.*)$')
  if not item.whole then
    (kind == 'task' and restore_task or restore_workflow)(item, id)
  elseif item.result_left then
    add_missing_fields(item.key, item, 'result')
    redis.call('HDEL', item.key, 'resultLeft')
  end
  if kind == 'task' then
    redis.call('ZADD', kept, 'GT', Time.now_text, id)
    redis.call('ZADD', output, Time.now_text, id)
  end
end
for id in string.gmatch(deleted, '%S+') do
  local task = space .. 'task:' .. id
  if hmget(task, 'stub') then
    redis.call('HSET', task, 'deleted', 1)
  else
    redis.pcall('HDEL', task, 'resultLeft')
  end
end
return 'OK'
