-- report: stores the result of an attempt. RUNNING -> final, or PENDING if another attempt follows.
-- Returns per task {answer, status, and for a final status when the task was due or created}
--         OK             stored
--         SAME           it was reported before
--         STALE_ATTEMPT  the task has another attempt by now
--         FENCED         another boot runs this attempt
--         STALE_STATE    the attempt has not started, or was taken back
--         TERMINAL       the task has ended in another way
--         NOT_FOUND
local Attempts = require 'lib.attempts'
local Ending = require 'lib.ending'
local FullStore = require 'lib.full_store'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Progress = require 'lib.progress'
local Queue = require 'lib.queue'
local Retries = require 'lib.retries'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local pending, delayed, wakeup, dead_tasks, cancelling = unpack(KEYS, 8, 12)
-- How many agents may be lost with one task, and the longest wait before a retry in ms, unless the task sets these.
local max_lost, max_retry_delay = tonumber(ARGV[3]), ARGV[4]
local FIELDS = { 'status', 'attempt', 'agent', 'boot', 'reported', 'failures', 'lost', 'cancelRequested', 'createdAt',
  'dueAt', 'linked', 'watches', 'liveTail', 'startedAt' }
local count = (#ARGV - 4) / 24
local function request(n)
  -- `log` is the output of this attempt. A missing argument is ''.
  local key, history, log, in_flight = unpack(KEYS, 9 + 4 * n, 12 + 4 * n)
  local id, attempt, agent, boot, status, reason, exit_code, error_text, output, output_bytes,
    budget, -- 'retries': it uses up a retry; 'lost': it counts as a lost agent; 'none': released; '': final
    -- After a RetryAfter, `budget` is like 'retries {"seconds":30}'.
    jitter, -- from 0 to 1
    log_offset, log_text, -- the output that was not sent before
    proof, -- that its processes have ended, as JSON
    ms_since_start, -- only from an agent that does not use the start gate
    background_ended, returned, uploads, warnings,
    duration_ms, -- of its command, or 0
    exception, gaps, progress = unpack(ARGV, 24 * n - 19, 24 * n + 4)
  return Status.read(id, key, history, FIELDS), {
    log = log, in_flight = in_flight, attempt = attempt, agent = agent, boot = boot, status = status, reason = reason,
    exit_code = exit_code, error = error_text, output = output, output_bytes = output_bytes, budget = budget,
    jitter = jitter, log_offset = log_offset, log_text = log_text, proof = proof, ms_since_start = ms_since_start,
    background_ended = background_ended, returned = returned, uploads = uploads, warnings = warnings,
    duration_ms = duration_ms, exception = exception, gaps = gaps, progress = progress, most_lost = max_lost,
  }
end

-- Returns why this result must not be stored, or nil.
local function refusal_reason(task, result)
  local is_own_attempt = task.attempt == result.attempt and task.agent == result.agent and task.boot == result.boot
  if not task.status then
    return 'NOT_FOUND'
  elseif task.reported == result.attempt and is_own_attempt then
    return 'SAME'
  elseif Status.final[task.status] then
    return 'TERMINAL'
  elseif task.attempt ~= result.attempt then
    return 'STALE_ATTEMPT'
  elseif not is_own_attempt then
    return 'FENCED'
  elseif task.status ~= 'RUNNING' and (result.ms_since_start == '' or not Status.startable[task.status]) then
    -- An agent that uses the start gate can report only on a RUNNING task.
    return 'STALE_STATE'
  end
end

-- Returns when the command ended if its report arrives late, as after an outage; otherwise a false value.
local function actual_finish_time(started_at, duration_ms)
  local MAX_USUAL_DELAY_MS = 2000
  local LENGTH_UP_TO_SECONDS = 19
  -- Parsing a time is slow, so this first rules out a start in the present second.
  local is_recent = not started_at
    or string.sub(started_at, 1, LENGTH_UP_TO_SECONDS) == string.sub(Time.stamp, 1, LENGTH_UP_TO_SECONDS)
  local started_ms = duration_ms > 0 and not is_recent and Time.instant(started_at)
  return started_ms and Time.now - started_ms - duration_ms > MAX_USUAL_DELAY_MS and Time.iso(started_ms + duration_ms)
end

-- Returns the fields and values that only some results have, as a flat list.
local function optional_fields(task, result)
  local fields = task.status ~= 'RUNNING' and { 'startedAt', Time.iso_ago(result.ms_since_start) } or {}
  if result.background_ended ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'backgroundEnded', result.background_ended
  end
  if result.exception ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'exception', result.exception
  end
  if result.returned ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'returned', result.returned
  end
  if result.returned ~= '' and result.gaps ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'gaps', result.gaps
  end
  if result.log_bytes then
    fields[#fields + 1], fields[#fields + 2] = 'logBytes', result.log_bytes
  end
  return fields
end

-- Returns what the history says about a result, as members of a JSON object.
local function history_detail(result, retry_delay, finished_at)
  return (result.log_bytes and ',"logBytes":' .. result.log_bytes or '')
    .. (result.reason ~= '' and ',"reason":' .. cjson.encode(result.reason)
      .. (result.retry_after and ',"retryAfter":' .. result.retry_after or '') or '')
    .. (result.exit_code ~= '' and ',"exitCode":' .. result.exit_code or '')
    .. (result.error ~= '' and ',"error":' .. cjson.encode(result.error) or '')
    .. (result.proof ~= '' and ',"proof":' .. result.proof or '')
    .. (retry_delay > 0 and ',"retryAt":"' .. Time.iso(Time.now + retry_delay) .. '"' or '')
    .. (finished_at and ',"finishedAt":"' .. finished_at .. '"' or '')
end

-- Stores a result. The task then ends, or returns to a queue for its next attempt.
local function report(task, result)
  local refused = refusal_reason(task, result)
  if refused then
    return { refused, task.status or '' }
  end
  local has_dropped = FullStore.cancel_if_dropped(task, result)
  local stored_length, length = Attempts.append(result.log, tonumber(result.log_offset), result.log_text)
  if stored_length < length and not has_dropped then
    -- Output that was sent separately is still on its way. Readers wait until the log has this length.
    result.log_bytes = length
  end
  if task.status ~= 'RUNNING' then
    -- No start was reported for this attempt, so its result also records the start.
    History.record_start(task.history, task.status, result.attempt, result.agent, result.boot)
  end
  if task.attempt ~= '1' then
    redis.call('HDEL', task.key, 'backgroundEnded', 'exception')
  end
  if result.progress ~= '' then
    Progress.store(task.key, result.attempt, result.progress)
  end
  Hooks.reported.result(task, result)

  local next_status = result.status
  local retry_delay = 0
  if result.budget ~= '' then
    next_status, retry_delay = Retries.decide(task, result, result.most_lost, tonumber(max_retry_delay))
  end
  if next_status ~= 'SUCCESS' then
    next_status = Hooks.reported.failure(task, result, next_status)
  end

  local is_final = Status.final[next_status]
  local finished_at = is_final and task.status == 'RUNNING'
    and actual_finish_time(task.startedAt, tonumber(result.duration_ms))
  Status.move(task.id, task.key, task.status, next_status,
    'reason', next_status == 'CANCELLED' and next_status or result.reason,
    'exitCode', result.exit_code, 'error', result.error, 'result', result.output, 'outputBytes', result.output_bytes,
    'reported', result.attempt, 'failures', tonumber(task.failures) or '0', 'lost', tonumber(task.lost) or '0',
    'finishedAt', finished_at or is_final and Time.stamp or '', unpack(optional_fields(task, result)))
  Attempts.remove_in_flight(result.in_flight, task.id)
  if task.liveTail then
    redis.call('UNLINK', task.key .. ':tail')
    redis.call('HDEL', task.key, 'liveTail')
  end
  if task.cancelRequested == '1' then
    redis.call('ZREM', cancelling, task.id)
  end
  if retry_delay > 0 then
    redis.call('ZADD', delayed, Time.now + retry_delay, task.id)
  elseif next_status == 'PENDING' then
    Queue.add_ready(pending, wakeup, task.id, hmget(task.key, 'priority'))
  elseif next_status == 'FAILED' and result.budget == 'lost' then
    Attempts.record_dead_task(dead_tasks, task.id, task.lost)
  end
  if task.linked then
    Ending.release_and_notify(task.key, task.id, next_status)
  end
  if task.watches then
    Watches.wake(task.id, task.key, task.watches, is_final)
  end
  -- Write the history last. If its key is damaged, the repeated report is answered SAME, and the agent can go on.
  redis.call('RPUSH', task.history,
    History.entry('report', 'RUNNING', next_status, result.attempt, history_detail(result, retry_delay, finished_at)))
  return { 'OK', next_status, is_final and (task.dueAt or task.createdAt) or '' }
end

if count > 0 then
  FullStore.allow_during_cancel()
end
local answers = {}
for n = 1, count do
  answers[n] = report(request(n))
end
return answers
