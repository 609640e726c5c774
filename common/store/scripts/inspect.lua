-- inspect: returns what the hashes, indexes and queues contain about tasks, each task at one moment. Changes nothing.
-- KEYS    8 tasks:all  9 queue:pending  10 queue:delayed  11 the prefix of agents' keys  12 tasks:cancelling
--         13 tasks:expiring
--         then per task: hash, history
--         The task's hash has its agent, so the script builds the key of the agent's list of tasks.
-- ARGV    per task, from 3 on: id
-- Returns per task {type of its key ('none' if it does not exist), the fields NAMES of the hash ('' if missing), the
--         sorted sets that contain the id, its keys that have a TTL, the project in whose indexes it belongs or ''}
local ProjectIndexes = require 'stage5.project_indexes'
local ProjectLists = require 'stage5.project_lists'
local Status = require 'lib.status'

local NAMES = { 'status', 'attempt', 'agent', 'boot', 'requestId', 'createdAt', 'updatedAt', 'cancelRequested',
  'startedAt', 'expiresAt', 'stub' }
local places = { KEYS[8], KEYS[9], KEYS[10], KEYS[12], KEYS[13] }
for _, key in pairs(Status.index) do
  places[#places + 1] = key
end

local function look(task, history, id)
  local found = { fields(task, unpack(NAMES)) }
  local values, standing, expiring = {}, {}, {}
  for i = 1, #NAMES do
    values[i] = found[i] or ''
  end
  for _, place in ipairs(places) do
    if redis.call('ZSCORE', place, id) then
      standing[#standing + 1] = place
    end
  end
  for place in pairs(ProjectLists.project_places(task)) do
    standing[#standing + 1] = redis.call('ZSCORE', place, id) and place or nil
  end
  local held = KEYS[11] .. values[3] .. ':tasks'
  if redis.call('ZSCORE', held, id) then
    standing[#standing + 1] = held
  end
  for _, key in ipairs({ task, history }) do
    if redis.call('PTTL', key) >= 0 then
      expiring[#expiring + 1] = key
    end
  end
  return { redis.call('TYPE', task).ok, values, standing, expiring, ProjectIndexes.indexed_under(task) or '' }
end

local answers = {}
local k = 14
for at = 3, #ARGV do
  answers[#answers + 1] = look(KEYS[k], KEYS[k + 1], ARGV[at])
  k = k + 2
end
return answers
