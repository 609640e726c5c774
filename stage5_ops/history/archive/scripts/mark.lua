-- mark: notes that the archive has a revision of each task, or why it can't. A task that has changed since stays queued.
-- Returns how many tasks were marked as archived
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local state, queue, failed = space .. 'archive:state', space .. 'archive:queue', space .. 'archive:failed'
local kept, output = space .. 'archive:kept', space .. 'archive:output'
-- A task that could not be archived is tried again after `retry_ms`.
local archive_id, retry_ms = unpack(ARGV, 3, 4)
local count = (#ARGV - 4) / 3
local function request(n)
  -- The task's id, the revision that was written, and what is wrong with the task or ''.
  return unpack(ARGV, 2 + 3 * n, 4 + 3 * n)
end

if not Shared.bound(archive_id) then
  return
end
Tools.allow_when_full()
local marked, any_failed = 0, redis.call('EXISTS', failed) == 1
for n = 1, count do
  local id, written, problem = request(n)
  local task = space .. 'task:' .. id
  local status, revision, stub, left = hmget(task, 'status', 'revision', 'stub', 'outputLeft')
  if problem ~= '' then
    redis.call('ZREM', queue, id)
    redis.call('ZADD', failed, Time.now + retry_ms, id)
    redis.call('HSET', state, 'failure', 'task ' .. id .. ': ' .. problem)
  elseif Status.final[status] and revision == written then
    redis.call('HSET', task, 'archived', revision)
    redis.call('ZREM', queue, id)
    if any_failed then
      redis.call('ZREM', failed, id)
    end
    if left then
      redis.call('UNLINK', task .. ':late')
    end
    if not stub then
      redis.call('ZADD', output, Time.now_text, id)
      redis.call('ZADD', kept, 'GT', redis.call('ZSCORE', Status.index[status], id) or Time.now_text, id)
    end
    marked = marked + 1
  end
end
redis.call('HINCRBY', state, 'archived', marked)
return marked
