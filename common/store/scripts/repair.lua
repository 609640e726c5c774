-- repair: repairs a task's indexes, queues and lists from its hash, which is the source of truth and is not changed.
-- Repeating it changes nothing.
-- KEYS    8 tasks:all  9 queue:pending  10 queue:delayed  11 bell:pending  12 the prefix of agents' keys
--         13 tasks:cancelling  14 tasks:expiring  15 agents:known
--         then per task: hash, history, request (or the hash again)
--         The task's hash has its agent, so the script builds the key of the agent's list of tasks.
-- ARGV    per task, from 3 on: id, status and updatedAt as the caller saw them ('' if the task did not exist),
--         requestId or '', and the times of its creation and of its status (ms, or '' for now)
-- Returns per task a list of the repairs, in words; empty if nothing was wrong, or if it has changed meanwhile or
--         can't be read
local Deadlines = require 'lib.deadlines'
local ProjectLists = require 'stage5.project_lists'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'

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
  if not redis.call('ZSCORE', KEYS[9], id) and not redis.call('ZSCORE', KEYS[10], id) then
    Queue.wait_in_turn(KEYS[10], KEYS[9], KEYS[11], id, Queue.turn(task))
    done[#done + 1] = 'put into ' .. (redis.call('ZSCORE', KEYS[9], id) and KEYS[9] or KEYS[10])
  elseif redis.call('ZSCORE', KEYS[9], id) then
    leaves(KEYS[10], id)
  end
end

local function stays(key)
  if redis.call('PERSIST', key) == 1 then
    done[#done + 1] = 'made to stay: ' .. key
  end
end

local function remembered(task, request, id, request_id)
  local found = { fields(task, 'requestId', 'digest') }
  if request_id ~= '' and found[1] == request_id and found[2]
    and redis.call('SET', request, id .. ' ' .. found[2], 'NX') then
    done[#done + 1] = 'written: ' .. request
  end
end

-- Makes the indexes of projects agree with those of the server.
local function follow_in_projects(task, id)
  for place, whole in pairs(ProjectLists.project_places(task)) do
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
  leaves(KEYS[8], id)
  leaves(KEYS[9], id)
  leaves(KEYS[10], id)
  leaves(KEYS[13], id)
  leaves(KEYS[14], id)
end

local function mend(task, history, request, id, status, updated, request_id, made, reached)
  local found = { fields(task, 'status', 'attempt', 'updatedAt', 'agent', 'cancelRequested', 'startedAt', 'expiresAt') }
  if status == '' then
    if redis.call('EXISTS', task) == 0 then
      forget(id)
      follow_in_projects(task, id)
    end
    return
  elseif found[1] ~= status or found[3] ~= updated or not Status.index[status] or not tonumber(found[2]) then
    return
  end
  for name, place in pairs(Status.index) do
    if name ~= status then
      leaves(place, id)
    end
  end
  enters(Status.index[status], id, reached)
  enters(KEYS[8], id, made)
  follow_in_projects(task, id)
  local held = KEYS[12] .. (found[4] or '') .. ':tasks'
  if status == 'SCHEDULED' or status == 'DISPATCHED' or status == 'RUNNING' then
    enters(held, id, reached)
    redis.call('SADD', KEYS[15], found[4])
  else
    leaves(held, id)
  end
  if status == 'PENDING' then
    stands_in_one_queue(task, id)
  else
    leaves(KEYS[9], id)
    leaves(KEYS[10], id)
  end
  if status == 'RUNNING' and found[5] == '1' then
    -- The cancel request is a change too, and usually the last one.
    enters(KEYS[13], id, reached)
  else
    leaves(KEYS[13], id)
  end
  local at = (status == 'PENDING' or Status.begin[status]) and Deadlines.deadline(found[6], found[7])
  if at then
    enters(KEYS[14], id, at)
  end
  stays(task)
  stays(history)
  remembered(task, request, id, request_id)
end

local answers = {}
local k = 16
for at = 3, #ARGV, 6 do
  done = {}
  mend(KEYS[k], KEYS[k + 1], KEYS[k + 2], unpack(ARGV, at, at + 5))
  answers[#answers + 1] = done
  k = k + 3
end
return answers
