-- The rules of `maxLost`, which decides whether a command starts again after it was interrupted.
-- An attempt counts as soon as it is granted, unless its agent reports that the command never began. The field `lost`
-- also has the attempts that an agent could not run, so `notBegun` says how many of them don't count.

-- Returns the task's `maxLost` and whether it is the default, or nil for a plain task without that field.
local function max_lost(key)
  local written, retries, job, origin = hmget(key, 'maxLost', 'retries', 'job', 'jobOrigin')
  if tonumber(written) then
    return tonumber(written), false
  elseif job or origin then
    return (tonumber(retries) or 0) + 1, true
  end
end

local function not_begun(key)
  return tonumber(hmget(key, 'notBegun')) or 0
end

-- Returns the value of `lost` with which an interrupted task fails, or nil if DTS_MAX_LOST decides.
local function most_lost(key)
  local most = max_lost(key)
  return most and most + not_begun(key)
end

-- A missing proof says nothing, because custom executors and agents need not send one.
local function never_began(result)
  return result.reason == 'AGENT_ERROR' or decoded(result.proof).by == 'not started'
end

-- Called with the result of an attempt that its agent has ended or lost. Sets its `budget` and its `most_lost`.
local function count_result(task, result)
  local most = max_lost(task.key)
  if not most then
    return
  elseif not never_began(result) then
    result.budget = 'lost'
    result.most_lost = most + not_begun(task.key)
  elseif result.budget == 'lost' then
    -- A task that no machine can run must fail in the end, as a plain one does.
    local interrupted = (tonumber(task.lost) or 0) - not_begun(task.key)
    result.most_lost = interrupted + math.max(most, result.most_lost)
    redis.call('HINCRBY', task.key, 'notBegun', 1)
  end
end

-- Returns what to append to the error of a task that fails with this value of `lost`; '' unless `maxLost` is the cause.
local function advice(key, lost)
  local most, is_default = max_lost(key)
  if not most or lost - not_begun(key) < most then
    return ''
  elseif is_default then
    return '. Not started again, because it may have done a part of its work: check that, then retry it.'
      .. ' If it is safe to repeat, raise its `retries` or `maxLost`'
  end
  return '. Not started again, because maxLost is ' .. most .. ': check what it has done, then retry it'
end

return { most_lost = most_lost, never_began = never_began, count_result = count_result, advice = advice }
