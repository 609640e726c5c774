-- sweep: queues ended tasks that no script has queued: those from before the archive, and those that an older program
-- has ended. It goes through each index of ended tasks once, and continues where it stopped.
-- ARGV    4 how many tasks of each status to look at  5 do nothing while so many wait in the queue
-- Returns how many it has looked at
if not bound() then
  return
elseif redis.call('ZCARD', archive .. 'queue') >= tonumber(ARGV[5]) then
  return 0
end

local function first_rank(status)
  local score, id = string.match(redis.call('HGET', archive .. 'state', 'swept:' .. status) or '', '^(%S+) (.*)$')
  if not score then
    return 0
  elseif tonumber(redis.call('ZSCORE', index[status], id) or -1) == tonumber(score) then
    return redis.call('ZRANK', index[status], id) + 1
  end
  return redis.call('ZCOUNT', index[status], '-inf', '(' .. score)
end

local function known(id, task)
  return redis.call('ZSCORE', archive .. 'queue', id) or redis.call('ZSCORE', archive .. 'failed', id)
    or redis.call('ZSCORE', archive .. 'kept', id) and not changed_unnoticed(task)
end

local looked = 0
for status in string.gmatch(ARGV[1], '[^,]+') do
  local first = first_rank(status)
  -- More tasks can still end in this millisecond.
  local last = math.min(first + ARGV[4], redis.call('ZCOUNT', index[status], '-inf', '(' .. now_text)) - 1
  local ids = last >= first and redis.call('ZRANGE', index[status], first, last) or {}
  for _, id in ipairs(ids) do
    if not known(id, space .. 'task:' .. id) then
      queue_again(id, space .. 'task:' .. id)
    end
  end
  if ids[1] then
    local score = tonumber(redis.call('ZSCORE', index[status], ids[#ids]))
    redis.call('HSET', archive .. 'state', 'swept:' .. status, string.format('%.17g ', score) .. ids[#ids])
  end
  looked = looked + #ids
end
return looked
