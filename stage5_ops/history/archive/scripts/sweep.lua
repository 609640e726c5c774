-- sweep: queues ended tasks that no script has queued, like those from before the store had an archive.
-- It goes through each index of ended tasks once, and continues where it stopped.
-- Returns how many it has looked at
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local state, queue = space .. 'archive:state', space .. 'archive:queue'
local failed, kept = space .. 'archive:failed', space .. 'archive:kept'
local final_statuses = ARGV[1]
-- It looks at `per_status` tasks of each status, and does nothing while the queue has `full_queue` tasks or more.
local archive_id, per_status, full_queue = unpack(ARGV, 3, 5)

if not Shared.bound(archive_id) then
  return
elseif redis.call('ZCARD', queue) >= tonumber(full_queue) then
  return 0
end

local function first_rank(status)
  local score, id = string.match(redis.call('HGET', state, 'swept:' .. status) or '', '^(%S+) (.*)$')
  if not score then
    return 0
  elseif tonumber(redis.call('ZSCORE', Status.index[status], id) or -1) == tonumber(score) then
    return redis.call('ZRANK', Status.index[status], id) + 1
  end
  return redis.call('ZCOUNT', Status.index[status], '-inf', '(' .. score)
end

local function known(id, task)
  return redis.call('ZSCORE', queue, id) or redis.call('ZSCORE', failed, id)
    or redis.call('ZSCORE', kept, id) and not Shared.changed_unnoticed(hmget(task, 'revision', 'updatedAt'))
end

Tools.allow_when_full()
local looked = 0
for status in string.gmatch(final_statuses, '[^,]+') do
  local first = first_rank(status)
  -- More tasks can still end in this millisecond.
  local last = math.min(first + per_status, redis.call('ZCOUNT', Status.index[status], '-inf', '(' .. Time.now_text)) - 1
  local ids = last >= first and redis.call('ZRANGE', Status.index[status], first, last) or {}
  for _, id in ipairs(ids) do
    if not known(id, space .. 'task:' .. id) then
      Shared.queue_again(id, space .. 'task:' .. id)
    end
  end
  if ids[1] then
    local score = tonumber(redis.call('ZSCORE', Status.index[status], ids[#ids]))
    redis.call('HSET', state, 'swept:' .. status, string.format('%.17g ', score) .. ids[#ids])
  end
  looked = looked + #ids
end
return looked
