-- The rules of `onAgentLost: wait`. An attempt with this setting keeps running without a lease, so it stays RUNNING
-- until it has certainly ended.
local Clock = require 'lib.clock'
local Time = require 'lib.time'

-- Returns the time (ms) at which no process is left of an attempt that is granted at `since` (ms). It is
-- common.features.stage5.run_limit, 0.1 % for clocks that run at different speeds, and 15 s. `grace` is the agent's, or nil.
local function wait_bound(task, since, grace)
  local timeout, needs = hmget(task, 'timeout', 'needs')
  local LONGEST_GRACE, LONGEST_TIMEOUT = 300, 30 * 86400
  grace = tonumber(grace)
  if not (grace and grace >= 0 and grace <= LONGEST_GRACE) then
    grace = LONGEST_GRACE
  end
  local limit = (tonumber(timeout) or LONGEST_TIMEOUT) + grace + 10 + (needs and 300 or 0)
  return since + math.ceil(limit * 1001) + 15000
end

-- Stores until when a grant may be in use. A repeated grant extends it, because the agent may have got only that one.
local function extend(task, agent)
  local grace = redis.call('HGET', space .. 'agent:' .. agent, 'grace')
  redis.call('HSET', task, 'waitUntil', Time.iso(wait_bound(task, Time.now, grace)))
  redis.call('HDEL', task, 'endedBy', 'unreachableSince', 'declaredLostBy')
end

-- Returns how a later boot of the agent knows that the processes of `boot` have ended; nil if it does not. Also nil if
-- it has found the task's result on disk, and will report it.
local function proved_end(id, lease, boot)
  local before, proof, ended, spooled = hmget(lease, 'before', 'proof', 'ended', 'spooled')
  for _, other in ipairs(decoded(spooled)) do
    if other == id then
      return
    end
  end
  local how = decoded(ended)[boot]
  if type(how) == 'string' then
    return string.sub(how, 1, 40)
  end
  proof = decoded(proof)
  return before == boot and proof.by and proof.certain ~= false and 'fence' or nil
end

-- Notes since when the agent of a RUNNING attempt is unreachable: since it last renewed its lease. Only for display.
local function note_unreachable(task, id, lease, agent)
  if redis.call('HEXISTS', task, 'unreachableSince') == 1 then
    return
  end
  -- If another boot has the lease, the last renewal is that of this other boot.
  local seen = redis.call('EXISTS', lease) == 0 and decoded(redis.call('HGET', space .. 'agents:seen', agent)).at
  local since = type(seen) == 'string' and Time.instant(seen) or Time.now
  redis.pcall('ZADD', space .. 'tasks:unreachable', since, id)
  redis.pcall('HSET', task, 'unreachableSince', Time.iso(since))
end

-- Returns why a RUNNING attempt may be taken back, as members of a history entry; nil if it may still run.
local function release_of(task, lease, reason)
  local wait_until, started, admin, confirmed = hmget(task.key, 'waitUntil', 'startedAt', 'declaredLostBy', 'endedBy')
  local bound = Time.instant(wait_until or '') or wait_bound(task.key, Time.instant(started or '') or 0)
  bound = bound + Clock.jumped_since(Time.instant(started or '') or 0)
  local how = confirmed or proved_end(task.id, lease, task.boot)
  if how then
    return ',"released":"proof","endedBy":' .. cjson.encode(how)
  elseif admin then
    return ',"released":"admin","declaredLostBy":' .. cjson.encode(admin)
  elseif bound <= Time.now then
    return ',"released":"timeout","waitUntil":"' .. Time.iso(bound) .. '"'
  elseif reason == 'AGENT_LOST' then
    note_unreachable(task.key, task.id, lease, task.agent)
  end
end

return { extend = extend, release_of = release_of }
