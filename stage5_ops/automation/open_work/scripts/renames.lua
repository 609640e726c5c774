-- Hands the work of a job to another one, which names it in `formerly`. renames.py describes the steps.
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Time = require 'lib.time'

local FASTEST_ZONE_MS = 14 * 3600000

-- Returns the job that has the records of this id now. That is the id itself, unless it was renamed.
local function heir_of(job)
  local newer = hmget(Records.key_of(job), 'renamedTo')
  return newer and heir_of(newer) or job
end

local function is_moving(job)
  return hmget(Records.key_of(job), 'renamedFrom') and true
end

-- Lets an id have records of its own again.
local function release(job)
  redis.call('HDEL', Records.key_of(job), 'renamedTo', 'keying')
end

-- Like `release`, for a new job or schedule with an old id. It may be the old job, so the days of its heir are unknown.
local function reuse(job)
  local heir = heir_of(job)
  if heir == job then
    return
  end
  local periods = Records.key_of(heir, 'periods')
  local newest = redis.call('ZREVRANGEBYSCORE', periods, Time.now + FASTEST_ZONE_MS, '-inf', 'LIMIT', 0, 1)[1]
  Records.raise_horizon(job, newest and Records.read(heir, newest).period or '')
  release(job)
end

-- Stops all starts of both jobs. The caller notes a change of `new`, and its update does the rest.
local function begin(old, new)
  local old_key, new_key = Records.key_of(old), Records.key_of(new)
  local old_mode, old_change = hmget(old_key, 'mode', 'changedAt')
  release(new)
  redis.call('HSET', old_key, 'renamedTo', new, 'keying', 'moving', 'changedAt', Time.now_text)
  redis.call('HINCRBY', old_key, 'changes', 1)
  redis.call('HDEL', space .. 'works:dated', old)
  redis.call('HSET', new_key, 'renamedFrom', old, 'keying', 'moving')
  local former_ids = hmget(new_key, 'formerIds')
  redis.call('HSET', new_key, 'formerIds', former_ids and former_ids .. ' ' .. old or old)
  redis.call('HSETNX', new_key, 'changedAt', old_change or Time.now_text)
  -- The mode says how many records a job keeps.
  if old_mode and old_mode ~= 'last' and Records.mode_of(new) ~= 'once' then
    redis.call('HSET', new_key, 'mode', old_mode)
  end
end

return { heir_of = heir_of, is_moving = is_moving, reuse = reuse, begin = begin }
