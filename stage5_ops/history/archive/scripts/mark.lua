-- mark: notes that the archive has a revision of each task, or why it can't. A task that has changed since stays queued.
-- ARGV    4 after how many ms a task that failed is tried again
--         then per task: id, revision, what is wrong with it or ''
-- Returns how many tasks were marked as archived
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'

if not Shared.bound() then
  return
end
local marked, any_failed = 0, redis.call('EXISTS', Shared.archive .. 'failed') == 1
for at = 5, #ARGV, 3 do
  local id, problem = ARGV[at], ARGV[at + 2]
  local task = space .. 'task:' .. id
  local status, revision, stub, left = fields(task, 'status', 'revision', 'stub', 'outputLeft')
  if problem ~= '' then
    redis.call('ZREM', Shared.archive .. 'queue', id)
    redis.call('ZADD', Shared.archive .. 'failed', Time.now + ARGV[4], id)
    redis.call('HSET', Shared.archive .. 'state', 'failure', 'task ' .. id .. ': ' .. problem)
  elseif Status.final[status] and revision == ARGV[at + 1] then
    redis.call('HSET', task, 'archived', revision)
    redis.call('ZREM', Shared.archive .. 'queue', id)
    if any_failed then
      redis.call('ZREM', Shared.archive .. 'failed', id)
    end
    if left then
      redis.call('UNLINK', task .. ':late')
    end
    if not stub then
      redis.call('ZADD', Shared.archive .. 'output', Time.now_text, id)
      redis.call('ZADD', Shared.archive .. 'kept', 'GT', redis.call('ZSCORE', Status.index[status], id) or Time.now_text, id)
    end
    marked = marked + 1
  end
end
redis.call('HINCRBY', Shared.archive .. 'state', 'archived', marked)
return marked
