-- Keeps a bulk retry under three quarters of the bound of waiting tasks.
-- A workflow is accepted or refused whole, although its tasks can be spread over many calls and requests. So its first task
-- reserves room for all, and the workflow's field `bulkRetry` keeps that decision for the next calls, as JSON:
--   {"ends": ms, "reserved": for how many more tasks} or {"ends": ms, "refused": the id of that first task}
-- The hash retry:reserved has the reserved numbers by workflow, so that calls for other tasks respect them.
local Hooks = require 'hooks'
local Status = require 'lib.status'
local Time = require 'lib.time'

local DECIDED_FOR, RESERVED = 60000, space .. 'retry:reserved'

-- Stores the decision on a workflow, of which `count` more tasks now wait.
local function keep_decision(workflow, decision, count)
  local key = space .. 'workflow:' .. workflow
  decision.ends, decision.reserved = Time.now + DECIDED_FOR, decision.reserved and math.max(0, decision.reserved - count)
  if decision.reserved == 0 then
    redis.call('HDEL', key, 'bulkRetry')
  else
    redis.call('HSET', key, 'bulkRetry', cjson.encode(decision))
  end
  if (decision.reserved or 0) == 0 then
    redis.call('HDEL', RESERVED, workflow)
  else
    redis.call('HSET', RESERVED, workflow, decision.reserved)
    -- The expiry is not extended, because room for tasks that nobody names must become free again.
    if redis.call('PTTL', RESERVED) < 0 then
      redis.call('PEXPIRE', RESERVED, DECIDED_FOR)
    end
  end
end

-- Returns how many tasks a retry of a workflow can run again. It stops counting above `most`.
local function count_retryable(workflow, most)
  local count = 0
  for name in string.gmatch(hmget(space .. 'workflow:' .. workflow, 'tasks') or '', '%S+') do
    local task = space .. 'task:' .. workflow .. '.' .. name
    local status, when = hmget(task, 'status', 'when')
    if count > most then
      break
    elseif Status.final[status] and (status ~= 'SUCCESS' or when == 'always' or when == 'failure') then
      count = count + 1
      count = count + (status ~= 'SUCCESS' and Hooks.may_retry.count_inside(task, most - count) or 0)
    end
  end
  return count
end

-- Returns a function for a call that retries `ids`. That function takes room for the `count` tasks that the retry of
-- one id runs again, and returns whether there was enough.
local function retry_room(bound, ids)
  local workflows, decisions = {}, {}
  local room = math.max(1, math.floor(bound * 0.75)) - redis.call('ZCARD', Status.index.PENDING)
  for _, reserved in ipairs(redis.call('HVALS', RESERVED)) do
    room = room - reserved
  end
  for _, id in ipairs(ids) do
    workflows[id] = hmget(space .. 'task:' .. id, 'workflow')
  end
  for _, workflow in pairs(workflows) do
    if workflow and not decisions[workflow] then
      local earlier = decoded(hmget(space .. 'workflow:' .. workflow, 'bulkRetry'))
      -- A call that names the refused task again belongs to a new bulk retry.
      decisions[workflow] = (earlier.ends or 0) > Time.now and not workflows[earlier.refused or ''] and earlier or {}
      room = room + (redis.call('HGET', RESERVED, workflow) or 0) - (decisions[workflow].reserved or 0)
    end
  end
  local function take(count, id)
    local fits = count <= room and Hooks.may_retry.in_bulk(id, count, RESERVED, workflows[id])
    room = fits and room - count or room
    return fits
  end
  return function(id, count)
    local workflow = workflows[id]
    local key, decision = space .. 'workflow:' .. (workflow or ''), decisions[workflow or '']
    if not decision or redis.call('EXISTS', key) == 0 then
      return take(count, id)
    elseif not decision.refused and (decision.reserved or 0) < count then
      room = room + (decision.reserved or 0)
      local all = math.max(count, count_retryable(workflow, room))
      decision = take(all, id) and { reserved = all } or { refused = id }
      decisions[workflow] = decision
    end
    keep_decision(workflow, decision, count)
    return not decision.refused
  end
end

return { keep_decision = keep_decision, count_retryable = count_retryable, retry_room = retry_room }
