-- Decides whether and when a task runs again after an attempt that did not succeed. Times are in ms.
local Time = require 'lib.time'

-- Returns how long a task waits for its next attempt after this many failures.
local function backoff(key, failures, jitter, longest_wait)
  local delay, longest, kind = hmget(key, 'retryDelay', 'maxRetryDelay', 'backoff')
  delay, longest = tonumber(delay) or 0, tonumber(longest)
  if kind == 'fixed' then
    return math.min(longest or delay, delay) * 1000
  end
  local doubled = math.min(delay * 2 ^ failures, longest or math.max(delay, longest_wait / 1000))
  -- Jitter spreads the retries of tasks that failed together. It only adds, so no retry comes sooner than written.
  return math.min(doubled * (1 + jitter / 4), longest or math.huge) * 1000
end

-- Returns the wait that a function has set with RetryAfter, or nil if it has named no time.
local function requested_wait(retry_after)
  local time = cjson.decode(retry_after or '{}')
  if time.seconds or time.at then
    return math.ceil(math.max((time.seconds or 0) * 1000, (time.at or 0) * 1000 - Time.now))
  end
end

-- Returns the task's next status, and its wait. Counts the attempt in `task.failures` or `task.lost`.
-- After a RetryAfter, it sets `result.retry_after`, and may add to `result.error`.
local function decide(task, result, most_lost, longest_wait)
  local wait = 0
  result.retry_after = string.match(result.budget, '^retries (.+)')
  if result.budget == 'retries' or result.retry_after then
    local failures = tonumber(task.failures) or 0
    local retries = tonumber(hmget(task.key, 'retries')) or 0
    if failures >= retries then
      if result.retry_after then
        result.error = result.error .. '. No retry is left, because `retries` is ' .. retries
      end
      return result.status, 0
    end
    task.failures = failures + 1
    wait = requested_wait(result.retry_after) or backoff(task.key, failures, tonumber(result.jitter), longest_wait)
  elseif result.budget == 'lost' then
    task.lost = (tonumber(task.lost) or 0) + 1
    -- An agent that has outlived its lease reports AGENT_LOST. That has the same effect as in `requeue`.
    local last = task.lost >= most_lost or result.reason == 'AGENT_LOST' and hmget(task.key, 'onAgentLost') == 'fail'
    if last and task.cancelRequested ~= '1' then
      return result.status, 0
    end
    wait = result.reason == 'AGENT_ERROR' and math.min(longest_wait, 1000 * 2 ^ task.lost) * result.jitter or 0
  end
  -- The task would run again, but somebody has cancelled it.
  if task.cancelRequested == '1' then
    return 'CANCELLED', 0
  end
  return 'PENDING', math.floor(wait)
end

return { decide = decide }
