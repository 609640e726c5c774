-- Included after the prelude in retry: keeps a bulk retry under the bound of waiting tasks.
-- A workflow is taken or left whole, although its tasks can be spread over many calls and requests. So its first task
-- reserves room for all, and the workflow's field `bulkRetry` keeps that decision for the next calls, as JSON:
--   {"ends": ms, "reserved": for how many more tasks} or {"ends": ms, "refused": the id of that first task}
-- Defines retry_room

-- Returns how many tasks of a workflow a retry can run again. `key` is its hash.
local function count_retryable(workflow, key)
  local count = 0
  for name in string.gmatch(fields(key, 'tasks')[1] or '', '%S+') do
    local status, when = unpack(fields(space .. 'task:' .. workflow .. '.' .. name, 'status', 'when'), 1, 2)
    if final[status] and (status ~= 'SUCCESS' or when == 'always' or when == 'failure') then
      count = count + 1
    end
  end
  return count
end

-- Returns a function for a call that retries `ids`. That function takes room for the `count` tasks that the retry of
-- one id runs again, and returns whether there was enough.
local function retry_room(bound, ids)
  local DECIDED_FOR = 60000
  local room, workflows, decisions = bound - redis.call('ZCARD', index.PENDING), {}, {}
  for _, id in ipairs(ids) do
    workflows[id] = fields(space .. 'task:' .. id, 'workflow')[1]
  end
  for _, workflow in pairs(workflows) do
    if workflow and not decisions[workflow] then
      local earlier = decoded(fields(space .. 'workflow:' .. workflow, 'bulkRetry')[1])
      -- A call that names the refused task again belongs to a new bulk retry.
      decisions[workflow] = (earlier.ends or 0) > now and not workflows[earlier.refused or ''] and earlier or {}
      room = room - (decisions[workflow].reserved or 0)
    end
  end
  local function take(count)
    -- More tasks than the bound would never fit, so an empty queue takes any number.
    local fits = math.min(count, bound) <= room
    room = fits and room - count or room
    return fits
  end
  return function(id, count)
    local workflow = workflows[id]
    local key, decision = space .. 'workflow:' .. (workflow or ''), decisions[workflow or '']
    if not decision or redis.call('EXISTS', key) == 0 then
      return take(count)
    elseif not decision.refused and (decision.reserved or 0) < count then
      local all = math.max(count, count_retryable(workflow, key))
      room = room + (decision.reserved or 0)
      decision = take(all) and { reserved = all } or { refused = id }
      decision.ends, decisions[workflow] = now + DECIDED_FOR, decision
    end
    decision.reserved = decision.reserved and decision.reserved - count
    if decision.reserved == 0 then
      redis.call('HDEL', key, 'bulkRetry')
    else
      redis.call('HSET', key, 'bulkRetry', cjson.encode(decision))
    end
    return not decision.refused
  end
end
