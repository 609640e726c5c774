-- count_starting: counts the tasks that were just assigned to free slots of joined agents, and have not started.
-- Returns their number. It writes nothing.
local Status = require 'lib.status'
local Time = require 'lib.time'

-- It reads up to `most` tasks of a status. A task counts for `usual_ms`, or for `overloaded_ms` if the server was
-- overloaded within the last `lasts_ms`.
local gateway, task_prefix, lease_prefix = unpack(KEYS, 8, 10)
local most, usual_ms, overloaded_ms, lasts_ms = ARGV[3], tonumber(ARGV[4]), tonumber(ARGV[5]), tonumber(ARGV[6])

local overloaded_at = tonumber(redis.call('HGET', gateway, 'overloaded')) or 0
local is_overloaded = math.abs(Time.now - overloaded_at) < lasts_ms
local oldest = string.format('%d', Time.now - (is_overloaded and overloaded_ms or usual_ms))

local unstarted = {}
for status in pairs(Status.startable) do
  for _, id in ipairs(redis.call('ZRANGEBYSCORE', Status.index[status], oldest, Time.now_text, 'LIMIT', 0, most)) do
    local agent = hmget(task_prefix .. id, 'agent') or ''
    unstarted[agent] = (unstarted[agent] or 0) + 1
  end
end

local starting = 0
for agent, count in pairs(unstarted) do
  local joined, slots, unready = hmget(lease_prefix .. agent, 'joined', 'slots', 'unready')
  if joined and not unready then
    -- Tasks beyond the slots wait for the agent, not for the server.
    local in_advance = math.max(0, redis.call('ZCARD', lease_prefix .. agent .. ':tasks') - (tonumber(slots) or 1))
    starting = starting + math.max(0, count - in_advance)
  end
end
return starting
