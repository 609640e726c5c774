-- read_queue: returns tasks that wait to be archived, each as it is at one moment. They stay in the queue.
-- It removes those from the queue that run again, and ids without a task from the indexes.
-- Returns {now, 1 if more tasks follow, tasks, {{id, hash} of their workflows}}
--         a task is {id, revision, what is wrong with it} or
--         {id, revision, '', created (ms), ended (ms), hash, history, who needs it, late output, {{attempt, length, log}}}
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local queue, failed = space .. 'archive:queue', space .. 'archive:failed'
-- It skips the `skip` oldest tasks, and stops after `most` tasks or `room` bytes.
local archive_id, skip, most = ARGV[3], ARGV[4], tonumber(ARGV[5])
-- Of a log with more than `longest` bytes, it returns only the length.
local room, longest = tonumber(ARGV[6]), tonumber(ARGV[7])

if not Shared.bound(archive_id) then
  return
end
Tools.allow_when_full()
for _, id in ipairs(Shared.due_in(failed, Time.now_text, most)) do
  redis.call('ZREM', failed, id)
  redis.call('ZADD', queue, 'NX', Time.now_text, id)
end
local workflows, seen = {}, {}

local function counted(texts)
  for _, text in ipairs(texts) do
    room = room - #text
  end
  return texts
end

local function remove_id(id, task)
  for status in pairs(Status.final) do
    if redis.call('ZREM', Status.index[status], id) == 1 then
      redis.call('ZREM', space .. 'tasks:all', id)
      ProjectIndexes.unindex_by_project(task, id, Status.index[status], space .. 'tasks:all')
      redis.call('UNLINK', task .. ':history', task .. ':late', task .. ':needed')
    end
  end
end

local function logs_of(task, first, last)
  local logs = {}
  for attempt = first, last do
    local log = task .. ':log:' .. attempt
    local length = redis.pcall('STRLEN', log)
    if type(length) ~= 'number' then
      return
    elseif length > 0 then
      logs[#logs + 1] = { attempt, length, length <= longest and redis.call('GET', log) or '' }
      room = room - length
    end
  end
  return logs
end

local function read(id, task)
  local status, revision, created, workflow, linked, left =
    hmget(task, 'status', 'revision', 'createdAt', 'workflow', 'linked', 'outputLeft')
  if not status and redis.call('EXISTS', task) == 0 then
    return remove_id(id, task)
  elseif not Status.index[status] then
    return { id, '', 'it is not a hash with a valid status' }
  elseif not Status.final[status] then
    return
  elseif not string.match(revision or '', '^%d+$') then
    Shared.queue_again(id, task)
    revision = redis.call('HGET', task, 'revision')
  end
  created = Time.instant(created or '')
  local first, last = Shared.attempts_in_redis(task)
  if not (created and first) then
    return { id, revision, (created and 'attempt' or 'createdAt') .. ' is invalid' }
  end
  local history, logs = redis.pcall('LRANGE', task .. ':history', 0, -1), logs_of(task, first, last)
  local needed = linked and redis.pcall('SMEMBERS', task .. ':needed') or {}
  local late = left and redis.pcall('LRANGE', task .. ':late', 0, -1) or {}
  if history.err or needed.err or late.err or not logs then
    return { id, revision, 'one of its keys has the wrong type' }
  end
  if workflow and not seen[workflow] then
    seen[workflow] = true
    local hash = redis.pcall('HGETALL', space .. 'workflow:' .. workflow)
    workflows[#workflows + 1] = hash[1] and { workflow, counted(hash) } or nil
  end
  local ended = tonumber(redis.call('ZSCORE', Status.index[status], id) or Time.now)
  return { id, revision, '', created, ended, counted(redis.call('HGETALL', task)), counted(history), needed, counted(late),
    logs }
end

local tasks = {}
local ids = redis.call('ZRANGE', queue, skip, skip + most)
for i, id in ipairs(ids) do
  if room <= 0 or i > most then
    return { Time.now, 1, tasks, workflows }
  end
  local task = read(id, space .. 'task:' .. id)
  if task then
    tasks[#tasks + 1] = task
  else
    redis.call('ZREM', queue, id)
  end
end
return { Time.now, 0, tasks, workflows }
