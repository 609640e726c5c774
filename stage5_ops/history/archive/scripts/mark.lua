-- mark: notes that the archive has a revision of each task, or why it can't. A task that has changed since stays queued.
-- ARGV    4 after how many ms a task that failed is tried again
--         then per task: id, revision, what is wrong with it or ''
-- Returns how many tasks were marked as archived
if not bound() then
  return
end
local marked, any_failed = 0, redis.call('EXISTS', archive .. 'failed') == 1
for at = 5, #ARGV, 3 do
  local id, problem = ARGV[at], ARGV[at + 2]
  local task = space .. 'task:' .. id
  local status, revision, stub, left = unpack(fields(task, 'status', 'revision', 'stub', 'outputLeft'), 1, 4)
  if problem ~= '' then
    redis.call('ZREM', archive .. 'queue', id)
    redis.call('ZADD', archive .. 'failed', now + ARGV[4], id)
    redis.call('HSET', archive .. 'state', 'failure', 'task ' .. id .. ': ' .. problem)
  elseif final[status] and revision == ARGV[at + 1] then
    redis.call('HSET', task, 'archived', revision)
    redis.call('ZREM', archive .. 'queue', id)
    if any_failed then
      redis.call('ZREM', archive .. 'failed', id)
    end
    if left then
      redis.call('UNLINK', task .. ':late')
    end
    if not stub then
      redis.call('ZADD', archive .. 'output', now_text, id)
      redis.call('ZADD', archive .. 'kept', 'GT', redis.call('ZSCORE', index[status], id) or now_text, id)
    end
    marked = marked + 1
  end
end
redis.call('HINCRBY', archive .. 'state', 'archived', marked)
return marked
