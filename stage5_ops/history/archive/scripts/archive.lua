-- Hands ended tasks to the archive (stage5_ops/history).
local Time = require 'lib.time'
local Used = require 'stage5_ops.base.store.scripts.used'

-- Queues an ended task for the archive, if there is one. Every script that changes an ended task calls it.
local function queue_for_archive(id, task)
  if Used.has_archive() then
    if redis.call('HSETNX', task, 'revision', Time.now_text) == 0 then
      local revision = tonumber(redis.call('HGET', task, 'revision')) or 0
      redis.call('HSET', task, 'revision', revision < Time.now and Time.now_text or string.format('%d', revision + 1))
    end
    redis.call('ZADD', space .. 'archive:queue', 'NX', Time.now_text, id)
  end
end

return { queue_for_archive = queue_for_archive }
