-- report: stores the result of an attempt. RUNNING -> final, or PENDING if another attempt follows.
-- KEYS    8 queue:pending  9 queue:delayed  10 bell:pending  11 tasks:dead  12 tasks:cancelling
--         then per task: hash, history, log of the attempt, the agent's list of tasks
-- ARGV    3 how many agents may be lost with one task
--         4 the longest wait before a retry in ms, if the task sets none
--         then per task:
--         id, attempt, agent, boot, status, reason or '', exit code or '', error, output, output bytes,
--         budget ('retries': uses up a retry; 'lost': counts as a lost agent; 'none': returned; '': final),
--         jitter from 0 to 1 or '', log offset, log text, proof that its processes have ended as JSON or '',
--         how many ms it ran, if the agent does not use the start gate, so that its start is stored now, or '',
--         how many background processes were ended with it, or '', its value as JSON, 'uploaded' or '',
--         '', or '1' for `stage5.on_report`, warnings or '', how many ms it ran or 0, its exception as JSON or '',
--         the gaps of its value or ''
-- Returns per task {answer, status, and for a final status when the task was due or created}
--         OK; SAME: reported before; STALE_ATTEMPT; FENCED: another boot runs this attempt; STALE_STATE; TERMINAL;
--         NOT_FOUND
local FIELDS = 23
local USUAL_DELAY = 2000
local answers = {}
local k = 13

-- Returns how many ms a task waits for its next attempt after this many failures, according to its own settings.
local function before_retry(task, failures, jitter)
  local asked = fields(task, 'retryDelay', 'maxRetryDelay', 'backoff')
  local delay, longest = tonumber(asked[1]) or 0, tonumber(asked[2])
  if asked[3] == 'fixed' then
    return math.min(longest or delay, delay) * 1000
  end
  local doubled = math.min(delay * 2 ^ failures, longest or math.max(delay, tonumber(ARGV[4]) / 1000))
  -- Jitter spreads the retries of tasks that failed together. It only adds, so no retry comes sooner than written.
  return math.min(doubled * (1 + jitter / 4), longest or math.huge) * 1000
end

-- Returns the task's next status, the ms until its next attempt, and its new counts of failures and lost agents.
local function outcome(task, found, status, budget, jitter, reason)
  local failures, lost = tonumber(found.failures) or 0, tonumber(found.lost) or 0
  if budget == '' then
    return status, 0, failures, lost
  end
  local wait = 0
  if budget == 'retries' then
    if failures >= (tonumber(fields(task, 'retries')[1]) or 0) then
      return status, 0, failures, lost
    end
    wait = before_retry(task, failures, jitter)
    failures = failures + 1
  elseif budget == 'lost' then
    lost = lost + 1
    -- An agent that has outlived its lease reports AGENT_LOST. That has the same effect as in `requeue`.
    local unleased = reason == 'AGENT_LOST'
    local last = lost >= (stage5.max_lost(task) or tonumber(ARGV[3]))
      or unleased and fields(task, 'onAgentLost')[1] == 'fail'
    if last and found.cancelRequested ~= '1' then
      return status, 0, failures, lost
    end
    wait = reason ~= 'AGENT_ERROR' and 0 or math.min(tonumber(ARGV[4]), 1000 * 2 ^ lost) * jitter
  end
  -- The task would run again, but somebody has cancelled it.
  if found.cancelRequested == '1' then
    return 'CANCELLED', 0, failures, lost
  end
  return 'PENDING', math.floor(wait), failures, lost
end

-- Returns when the command ended if its report arrives late, as after an outage; otherwise a false value. The command
-- ran for `ran` ms. Short tasks are ruled out by comparing texts, because parsing the time is slow.
local recently
local function ended_earlier(started_at, ran)
  recently = recently or iso(now - USUAL_DELAY)
  local began_at = ran > 0 and started_at and started_at < recently and instant(started_at)
  return began_at and now - began_at - ran > USUAL_DELAY and iso(began_at + ran)
end

local function read(task)
  local f = fields(task, 'status', 'attempt', 'agent', 'boot', 'reported', 'failures', 'lost', 'cancelRequested',
    'createdAt', 'dueAt', 'linked', 'watches', 'startedAt')
  return { status = f[1], attempt = f[2], agent = f[3], boot = f[4], reported = f[5], failures = f[6], lost = f[7],
    cancelRequested = f[8], createdAt = f[9], dueAt = f[10], linked = f[11], watches = f[12], startedAt = f[13] }
end

local function report(task, history, log, held, at)
  local id, attempt, agent, boot, status, reason, exit_code, error_text, output, output_bytes, budget, jitter =
    unpack(ARGV, at, at + 11)
  local found = read(task)
  local mine = found.attempt == attempt and found.agent == agent and found.boot == boot
  -- An agent that uses the start gate can report only on a RUNNING task.
  local gated = ARGV[at + 15] == ''
  if not found.status then
    return { 'NOT_FOUND', '' }
  elseif found.reported == attempt and mine then
    return { 'SAME', found.status }
  elseif final[found.status] then
    return { 'TERMINAL', found.status }
  elseif found.attempt ~= attempt then
    return { 'STALE_ATTEMPT', found.status }
  elseif not mine then
    return { 'FENCED', found.status }
  elseif found.status ~= 'RUNNING' and (gated or not begin[found.status]) then
    return { 'STALE_STATE', found.status }
  end
  local have, length = append(log, tonumber(ARGV[at + 12]), ARGV[at + 13])
  local since = {}
  if found.status ~= 'RUNNING' then
    -- No start was reported for this attempt, so its result also records the start.
    record_start(history, found.status, attempt, agent, boot)
    since = { 'startedAt', began(ARGV[at + 15]) }
  end
  if attempt ~= '1' then
    redis.call('HDEL', task, 'backgroundEnded', 'exception')
  end
  if ARGV[at + 16] ~= '' then
    since[#since + 1] = 'backgroundEnded'
    since[#since + 1] = ARGV[at + 16]
  end
  if ARGV[at + 21] ~= '' then
    since[#since + 1], since[#since + 2] = 'exception', ARGV[at + 21]
  end
  local returned = ARGV[at + 17]
  if returned == 'uploaded' then
    returned, status, reason, error_text = stage5.uploaded_value(id, attempt, status, reason, error_text)
  end
  if returned ~= '' then
    since[#since + 1] = 'returned'
    since[#since + 1] = returned
    if ARGV[at + 22] ~= '' then
      since[#since + 1], since[#since + 2] = 'gaps', ARGV[at + 22]
    end
  end
  stage5.on_report(task, attempt, ARGV[at + 18])
  if status == 'FAILED' then
    error_text = stage5.with_withheld(task, error_text)
  elseif status == 'SUCCESS' then
    stage5.add_warnings(task, ARGV[at + 19])
  end
  local detail = ''
  if have < length then
    -- Output that was sent separately is still on its way. Readers wait until the log has this length.
    since[#since + 1], since[#since + 2] = 'logBytes', length
    detail = ',"logBytes":' .. length
  end
  local charged = budget == 'none' and stage5.max_lost(task) and 'lost' or budget
  local after, wait, failures, lost = outcome(task, found, status, charged, tonumber(jitter), reason)
  if after == 'FAILED' and (found.linked or found.cancelRequested) and stage5.cancelled_in_family(task) then
    after = 'CANCELLED'
  end
  if after == 'FAILED' and charged == 'lost' then
    error_text = stage5.with_max_lost(task, error_text, lost)
  end
  if reason ~= '' then
    detail = detail .. ',"reason":' .. cjson.encode(reason)
  end
  if exit_code ~= '' then
    detail = detail .. ',"exitCode":' .. exit_code
  end
  if error_text ~= '' then
    detail = detail .. ',"error":' .. cjson.encode(error_text)
  end
  if ARGV[at + 14] ~= '' then
    detail = detail .. ',"proof":' .. ARGV[at + 14]
  end
  if after == 'PENDING' and wait > 0 then
    detail = detail .. ',"retryAt":"' .. iso(now + wait) .. '"'
  end
  local ran = final[after] and found.status == 'RUNNING' and tonumber(ARGV[at + 20])
  local ended = ran and ended_earlier(found.startedAt, ran)
  if ended then
    detail = detail .. ',"finishedAt":"' .. ended .. '"'
  end
  move(id, task, found.status, after, 'reason', after == 'CANCELLED' and after or reason, 'exitCode', exit_code,
    'error', error_text, 'result', output, 'outputBytes', output_bytes, 'reported', attempt,
    'failures', failures == 0 and '0' or failures, 'lost', lost == 0 and '0' or lost,
    'finishedAt', ended or final[after] and stamp or '', unpack(since))
  -- Without a proof, a stopped attempt had no process yet.
  local stopped = (reason == 'AGENT_STOPPED' or reason == 'FENCED') and ARGV[at + 14] ~= ''
  if after == 'PENDING' and (stopped or reason == 'AGENT_LOST') then
    stage5.on_restart(task, agent)
  end
  let_go(held, id)
  if found.cancelRequested == '1' then
    redis.call('ZREM', KEYS[12], id)
  end
  if after == 'PENDING' and wait > 0 then
    redis.call('ZADD', KEYS[9], now + wait, id)
  elseif after == 'PENDING' then
    ready(KEYS[8], KEYS[10], id, fields(task, 'priority')[1])
  elseif after == 'FAILED' and charged == 'lost' then
    give_up(KEYS[11], id, lost)
  end
  if found.linked then
    settle(task, id, after)
  end
  if found.watches then
    wake(id, task, found.watches, final[after])
  end
  -- Write the history last. If its key is damaged, the repeated report is answered SAME, and the agent can go on.
  redis.call('RPUSH', history, entry('report', 'RUNNING', after, attempt, detail))
  return { 'OK', after, final[after] and (found.dueAt or found.createdAt) or '' }
end

for at = 5, #ARGV, FIELDS do
  answers[#answers + 1] = report(KEYS[k], KEYS[k + 1], KEYS[k + 2], KEYS[k + 3], at)
  k = k + 4
end
return answers
