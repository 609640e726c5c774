-- replace: gives tasks another bundle for their next attempts. It changes no status.
-- A running attempt may still download its bundle, so its task stays as it is.
-- Returns per task OK; SAME: it has that bundle; STALE_STATE: it runs; TERMINAL: it succeeded, and no retry repeats it;
--         FENCED: only an admin may change it; NOT_FOUND: also if it is in the archive, or its id has a new task
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local History = require 'lib.history'
local NewFiles = require 'stage5_ops.history.bundles.scripts.new_files'
local Status = require 'lib.status'

-- `created_at` is that of all the tasks, and `admin` is whether the caller is an admin.
local bundle, created_at, admin = ARGV[3], ARGV[4], ARGV[5] == '1'
local ids = {}
for at = 6, #ARGV do
  ids[at - 5] = ARGV[at]
end

local function replace(id)
  local task = space .. 'task:' .. id
  local status, attempt, created, old, when, trusted, workflow, linked =
    hmget(task, 'status', 'attempt', 'createdAt', 'files', 'when', 'trusted', 'workflow', 'linked')
  if created ~= created_at or not old then
    return 'NOT_FOUND'
  elseif workflow and (admin or not trusted) and hmget(space .. 'workflow:' .. workflow, 'spec') then
    redis.call('HSET', space .. 'workflow:' .. workflow, NewFiles.field_of(id, workflow), bundle)
  end
  if old == bundle then
    return 'SAME'
  elseif status == 'RUNNING' then
    return 'STALE_STATE'
  elseif status == 'SUCCESS' and not (workflow and (when == 'always' or when == 'failure')) then
    return 'TERMINAL'
  elseif (trusted or hmget(task, 'tainted')) and not admin then
    -- Trusted tasks may rely on its results.
    if workflow or linked or hmget(task, 'submittedBy') then
      return 'FENCED'
    end
    redis.call('HDEL', task, 'trusted', 'input')
    -- For the history checker. An assigned attempt is untrusted already, because its agent reads the task at the start.
    local assigned = status == 'SCHEDULED' or status == 'DISPATCHED'
    redis.call('HSET', task, 'trustedAttempts', tonumber(attempt) - (assigned and 1 or 0))
  end
  redis.call('HSET', task, 'files', bundle)
  redis.call('RPUSH', task .. ':history',
    History.entry('files', status, status, attempt, ',"oldFiles":' .. cjson.encode(old)))
  if Status.final[status] then
    Archive.queue_for_archive(id, task)
  end
  return 'OK'
end

local answers = {}
for n, id in ipairs(ids) do
  answers[n] = replace(id)
end
return answers
