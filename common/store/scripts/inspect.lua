-- inspect: returns what the hashes, indexes and queues contain about tasks, each task at one moment. Changes nothing.
-- Returns per task {type of its key ('none' if it does not exist), the fields NAMES of the hash ('' if missing), the
--         sorted sets that contain the id, its keys that have a TTL, the owner of its further indexes or ''}
local Hooks = require 'hooks'
local Parking = require 'lib.parking'
local Status = require 'lib.status'

-- The task's hash has its agent, so the script builds the key of the agent's tasks in flight.
local all, pending, delayed, agent_prefix = KEYS[8], KEYS[9], KEYS[10], KEYS[11]
local cancelling, expiring = KEYS[12], KEYS[13]
local count = #ARGV - 2
local function request(n)
  local task, history, id = KEYS[12 + 2 * n], KEYS[13 + 2 * n], ARGV[2 + n]
  return task, history, id
end

local NAMES = { 'status', 'attempt', 'agent', 'boot', 'requestId', 'createdAt', 'updatedAt', 'cancelRequested',
  'startedAt', 'expiresAt', 'stub' }
local places = { all, pending, delayed, cancelling, expiring }
for _, key in pairs(Status.index) do
  places[#places + 1] = key
end

local function look(task, history, id)
  local found = Status.read(id, task, history, NAMES)
  local further_indexes, owner = Hooks.read.indexes(task)
  local values, standing, with_ttl = {}, {}, {}
  for i, name in ipairs(NAMES) do
    values[i] = found[name] or ''
  end
  for _, place in ipairs(places) do
    if redis.call('ZSCORE', place, id) then
      standing[#standing + 1] = place
    end
  end
  for place in pairs(further_indexes) do
    standing[#standing + 1] = redis.call('ZSCORE', place, id) and place or nil
  end
  standing[#standing + 1] = found.status == 'PENDING' and Parking.place_of(task, id) or nil
  local in_flight = agent_prefix .. (found.agent or '') .. ':tasks'
  if redis.call('ZSCORE', in_flight, id) then
    standing[#standing + 1] = in_flight
  end
  for _, key in ipairs({ task, history }) do
    if redis.call('PTTL', key) >= 0 then
      with_ttl[#with_ttl + 1] = key
    end
  end
  return { redis.call('TYPE', task).ok, values, standing, with_ttl, owner or '' }
end

local answers = {}
for n = 1, count do
  answers[n] = look(request(n))
end
return answers
