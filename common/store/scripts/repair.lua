-- repair: repairs a task's indexes, queues and lists from its hash, which is the source of truth and is not changed.
-- Repeating it changes nothing.
-- Returns per task a list of the repairs, in words; empty if nothing was wrong, or if it has changed meanwhile or
--         can't be read
local Deadlines = require 'lib.deadlines'
local Hooks = require 'hooks'
local Parking = require 'lib.parking'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'

-- The task's hash has its agent, so the script builds the key of the agent's tasks in flight.
-- `seen` is what the caller has read. Its `status` is '' if the task did not exist, and its times in ms are '' for now.
-- If its `request_id` is '', `request_key` is the hash again.
local all, pending, delayed, wakeup = KEYS[8], KEYS[9], KEYS[10], KEYS[11]
local agent_prefix, cancelling, expiring, known_agents = KEYS[12], KEYS[13], KEYS[14], KEYS[15]
local count = (#ARGV - 2) / 6
local function request(n)
  local task, history, request_key = unpack(KEYS, 13 + 3 * n, 15 + 3 * n)
  local id, status, updated, request_id, created_ms, status_ms = unpack(ARGV, 6 * n - 3, 6 * n + 2)
  local seen = { status = status, updated = updated, request_id = request_id,
    created_ms = created_ms, status_ms = status_ms }
  return task, history, request_key, id, seen
end

local done

local function leaves(place, id)
  if redis.call('ZREM', place, id) == 1 then
    done[#done + 1] = 'taken out of ' .. place
  end
end

local function enters(place, id, ms)
  if redis.call('ZADD', place, 'NX', tonumber(ms) or Time.now, id) == 1 then
    done[#done + 1] = 'put into ' .. place
  end
end

local function stands_in_one_queue(task, id)
  if not (redis.call('ZSCORE', pending, id) or redis.call('ZSCORE', delayed, id) or Parking.place_of(task, id)) then
    Parking.leave(task, id)
    Queue.enqueue(delayed, pending, wakeup, id, Queue.due_and_priority(task))
    done[#done + 1] = 'put into ' .. (redis.call('ZSCORE', pending, id) and pending or delayed)
  elseif redis.call('ZSCORE', pending, id) then
    leaves(delayed, id)
  end
end

local function stays(key)
  if redis.call('PERSIST', key) == 1 then
    done[#done + 1] = 'made to stay: ' .. key
  end
end

local function restore_request(task, request_key, id, request_id)
  local its_request, digest = hmget(task, 'requestId', 'digest')
  if request_id ~= '' and its_request == request_id and digest
    and redis.call('SET', request_key, id .. ' ' .. digest, 'NX') then
    done[#done + 1] = 'written: ' .. request_key
  end
end

-- Makes each further index agree with the index of which it is a part.
local function mend_further_indexes(task, id)
  for place, whole in pairs((Hooks.read.indexes(task))) do
    local score = redis.call('ZSCORE', whole, id)
    if not score then
      leaves(place, id)
    elseif redis.call('ZADD', place, score, id) == 1 then
      done[#done + 1] = 'put into ' .. place
    end
  end
end

local function forget(id)
  for _, place in pairs(Status.index) do
    leaves(place, id)
  end
  leaves(all, id)
  leaves(pending, id)
  leaves(delayed, id)
  leaves(cancelling, id)
  leaves(expiring, id)
end

local function mend(task, history, request_key, id, seen)
  local status, attempt, updated, agent, cancelled, started, expires =
    hmget(task, 'status', 'attempt', 'updatedAt', 'agent', 'cancelRequested', 'startedAt', 'expiresAt')
  if seen.status == '' then
    if redis.call('EXISTS', task) == 0 then
      forget(id)
      mend_further_indexes(task, id)
    end
    return
  elseif status ~= seen.status or updated ~= seen.updated or not Status.index[status] or not tonumber(attempt) then
    return
  end
  for name, place in pairs(Status.index) do
    if name ~= status then
      leaves(place, id)
    end
  end
  enters(Status.index[status], id, seen.status_ms)
  enters(all, id, seen.created_ms)
  mend_further_indexes(task, id)
  local in_flight = agent_prefix .. (agent or '') .. ':tasks'
  if status == 'SCHEDULED' or status == 'DISPATCHED' or status == 'RUNNING' then
    enters(in_flight, id, seen.status_ms)
    redis.call('SADD', known_agents, agent)
  else
    leaves(in_flight, id)
  end
  if status == 'PENDING' then
    stands_in_one_queue(task, id)
  else
    leaves(pending, id)
    leaves(delayed, id)
  end
  if status == 'RUNNING' and cancelled == '1' then
    -- The cancel request is a change too, and usually the last one.
    enters(cancelling, id, seen.status_ms)
  else
    leaves(cancelling, id)
  end
  local at = (status == 'PENDING' or Status.startable[status]) and Deadlines.deadline(started, expires)
  if at then
    enters(expiring, id, at)
  end
  stays(task)
  stays(history)
  restore_request(task, request_key, id, seen.request_id)
end

local answers = {}
for n = 1, count do
  done = {}
  mend(request(n))
  answers[n] = done
end
return answers
