-- bring_back: copies archived tasks and workflows into Redis again, ended as they were. Their logs stay in the archive.
-- Of a task that is still in Redis it adds only the `result`. All of them then stay for another retention.
-- ARGV    4 ids of stubs that the archive no longer has, separated by blanks
--         then per task or workflow: its key without the namespace, created (ms), ended (ms), revision, who needs it,
--         how many fields and values, how many entries of its history, field, value, ..., entry, ...
--         A workflow comes before its tasks.
-- Returns OK; STALE_STATE: the archive has a newer revision by now; CONFLICT: a newer task or workflow has one of the
--         ids. With these two, nothing was changed.
local ProjectIndexes = require 'stage5.project_indexes'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'

if not Shared.bound() then
  return
end
local items, at = {}, 5
while at <= #ARGV do
  local item = { name = ARGV[at], key = space .. ARGV[at], created = ARGV[at + 1], ended = ARGV[at + 2],
    revision = ARGV[at + 3], needed = ARGV[at + 4], first = at + 7, history = at + 7 + ARGV[at + 5] }
  at = item.history + ARGV[at + 6]
  item.last = at - 1
  local created, archived, stub, result_left = fields(item.key, 'createdAt', 'archived', 'stub', 'resultLeft')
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
  for i = item.first, item.history - 1, 2 do
    redis.call('HSETNX', item.key, ARGV[i], ARGV[i + 1])
  end
  redis.call('HDEL', item.key, 'stub', 'deleted')
  redis.call('ZREM', Shared.archive .. 'stubs', item.name)
end

local function restore_run(job, item)
  local moved = decoded(fields(space .. 'job:' .. job, 'movedRuns'))[item.name] or {}
  redis.call('ZADD', space .. 'job:' .. job .. ':runs', moved[2] == tonumber(item.created) and moved[1] or item.created,
    item.name)
  local number = tonumber(fields(item.key, 'jobNumber') or '')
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
  local status, attempt, job, workflow, request, digest =
    fields(task, 'status', 'attempt', 'job', 'workflow', 'requestId', 'digest')
  redis.call('HSETNX', task, 'revision', item.revision)
  redis.call('HSETNX', task, 'archived', item.revision)
  redis.call('HSET', task, 'outputLeft', attempt)
  for i = item.history, item.last do
    redis.call('RPUSH', task .. ':history', ARGV[i])
  end
  for other in string.gmatch(item.needed, '%S+') do
    redis.call('SADD', task .. ':needed', other)
  end
  redis.call('ZADD', Status.index[status], item.ended, id)
  redis.call('ZADD', space .. 'tasks:all', item.created, id)
  ProjectIndexes.index_by_project(task, id, Status.index[status], item.ended)
  ProjectIndexes.index_by_project(task, id, space .. 'tasks:all', item.created)
  if job and redis.call('EXISTS', space .. 'job:' .. job) == 1
    and not (workflow and fields(space .. 'workflow:' .. workflow, 'job') == job) then
    restore_run(job, item)
  end
  if (request or '') ~= '' and not redis.call('SET', space .. 'request:' .. request, id .. ' ' .. (digest or ''), 'NX')
    and string.match(redis.call('GET', space .. 'request:' .. request), '^%S+') ~= id then
    -- A newer task has it.
    redis.call('HSET', task, 'requestId', '')
  end
  Shared.count_left(task, status, -1)
  -- A count that is under way has to begin again.
  redis.call('HDEL', Shared.archive .. 'state', 'counting')
end

local function restore_result(item)
  for i = item.first, item.history - 1, 2 do
    if ARGV[i] == 'result' then
      redis.call('HSETNX', item.key, 'result', ARGV[i + 1])
    end
  end
  redis.call('HDEL', item.key, 'resultLeft')
end

for _, item in ipairs(items) do
  local kind, id = string.match(item.name, '^(%l+):(.*)$')
  if not item.whole then
    (kind == 'task' and restore_task or restore_workflow)(item, id)
  elseif item.result_left then
    restore_result(item)
  end
  if kind == 'task' then
    redis.call('ZADD', Shared.archive .. 'kept', 'GT', Time.now_text, id)
    redis.call('ZADD', Shared.archive .. 'output', Time.now_text, id)
  end
end
for id in string.gmatch(ARGV[4], '%S+') do
  local task = space .. 'task:' .. id
  if fields(task, 'stub') then
    redis.call('HSET', task, 'deleted', 1)
  else
    redis.pcall('HDEL', task, 'resultLeft')
  end
end
return 'OK'
