-- sweep: queues ended tasks that no script has queued: those from before the archive, and those that an older program
-- has ended. It goes through each index of ended tasks once, and continues where it stopped.
-- ARGV    4 how many tasks of each status to look at  5 do nothing while so many wait in the queue
-- Returns how many it has looked at
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'

if not Shared.bound() then
  return
elseif redis.call('ZCARD', Shared.archive .. 'queue') >= tonumber(ARGV[5]) then
  return 0
end

local function first_rank(status)
  local score, id = string.match(redis.call('HGET', Shared.archive .. 'state', 'swept:' .. status) or '', '^(%S+) (.*)$')
  if not score then
    return 0
  elseif tonumber(redis.call('ZSCORE', Status.index[status], id) or -1) == tonumber(score) then
    return redis.call('ZRANK', Status.index[status], id) + 1
  end
  return redis.call('ZCOUNT', Status.index[status], '-inf', '(' .. score)
end

local function known(id, task)
  return redis.call('ZSCORE', Shared.archive .. 'queue', id) or redis.call('ZSCORE', Shared.archive .. 'failed', id)
    or redis.call('ZSCORE', Shared.archive .. 'kept', id) and not Shared.changed_unnoticed(task)
end

local looked = 0
for status in string.gmatch(ARGV[1], '[^,]+') do
  local first = first_rank(status)
  -- More tasks can still end in this millisecond.
  local last = math.min(first + ARGV[4], redis.call('ZCOUNT', Status.index[status], '-inf', '(' .. Time.now_text)) - 1
  local ids = last >= first and redis.call('ZRANGE', Status.index[status], first, last) or {}
  for _, id in ipairs(ids) do
    if not known(id, space .. 'task:' .. id) then
      Shared.queue_again(id, space .. 'task:' .. id)
    end
  end
  if ids[1] then
    local score = tonumber(redis.call('ZSCORE', Status.index[status], ids[#ids]))
    redis.call('HSET', Shared.archive .. 'state', 'swept:' .. status, string.format('%.17g ', score) .. ids[#ids])
  end
  looked = looked + #ids
end
return looked
