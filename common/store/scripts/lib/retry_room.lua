-- Included after the prelude in retry: keeps a bulk retry under three quarters of the bound of waiting tasks, and of
-- the quota maxWaiting of stage 5.
-- A workflow is taken or left whole, although its tasks can be spread over many calls and requests. So its first task
-- reserves room for all, and the workflow's field `bulkRetry` keeps that decision for the next calls, as JSON:
--   {"ends": ms, "reserved": for how many more tasks} or {"ends": ms, "refused": the id of that first task}
-- Child runs continue only when a task-manager reaches their steps, so their room stays reserved until then.
-- The hash retry:reserved has the reserved numbers by workflow, so that calls for other tasks respect them.
-- Defines retry_room, use_reserved_room
local Nesting = require 'stage5.nesting'
local Quotas = require 'stage5.quotas'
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

-- Called when a step retries `count` tasks of its child run. `id` is one of them.
local function use_reserved_room(id, count)
  local nesting = Nesting.nesting_of(id)
  local decision = decoded(nesting and fields(nesting.key, 'bulkRetry'))
  if decision.reserved and decision.ends > Time.now then
    keep_decision(nesting.run, decision, count)
  end
end

-- Returns how many tasks of a workflow and its child runs a retry can run again. It stops counting above `most`.
local function count_retryable(workflow, most)
  local count = 0
  for name in string.gmatch(fields(space .. 'workflow:' .. workflow, 'tasks') or '', '%S+') do
    local task = space .. 'task:' .. workflow .. '.' .. name
    local status, when, child, below = fields(task, 'status', 'when', 'child', 'tasksBelow')
    if count > most then
      break
    elseif Status.final[status] and (status ~= 'SUCCESS' or when == 'always' or when == 'failure') then
      count = count + 1
      if child and status ~= 'SUCCESS' then
        -- Of a child run in the archive, only the number of all its tasks is known.
        count = count + (redis.call('HEXISTS', space .. 'workflow:' .. child, 'tasks') == 1
          and count_retryable(child, most - count) or tonumber(below or 0))
      end
    end
  end
  return count
end

-- Returns a function for a call that retries `ids`. That function takes room for the `count` tasks that the retry of
-- one id runs again, and returns whether there was enough.
local function retry_room(bound, ids)
  local room, workflows, decisions = math.max(1, math.floor(bound * 0.75)) - redis.call('ZCARD', Status.index.PENDING), {}, {}
  for _, reserved in ipairs(redis.call('HVALS', RESERVED)) do
    room = room - reserved
  end
  for _, id in ipairs(ids) do
    workflows[id] = fields(space .. 'task:' .. id, 'workflow')
  end
  for _, workflow in pairs(workflows) do
    if workflow and not decisions[workflow] then
      local earlier = decoded(fields(space .. 'workflow:' .. workflow, 'bulkRetry'))
      -- A call that names the refused task again belongs to a new bulk retry.
      decisions[workflow] = (earlier.ends or 0) > Time.now and not workflows[earlier.refused or ''] and earlier or {}
      room = room + (redis.call('HGET', RESERVED, workflow) or 0) - (decisions[workflow].reserved or 0)
    end
  end
  local function take(count, id)
    local fits = count <= room and Quotas.retry_fits_quota(id, count, RESERVED, workflows[id])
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

return { use_reserved_room = use_reserved_room, retry_room = retry_room }
