-- waiting: lists the tasks that wait for an agent. It writes nothing.
-- KEYS    8 queue:pending  9 queue:delayed  10 tasks:unplaceable  11 tasks:unreachable  12 the prefix of task hashes
-- ARGV    3 the most tasks to read of each list  4 for how many ms the leader sets a task aside at most
-- Returns a JSON object: id -> a text that changes with the task
local Cancels = require 'stage5.cancels'
local ProjectIndexes = require 'stage5.project_indexes'
local ProjectLists = require 'stage5.project_lists'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Turns = require 'stage5.turns'
local Used = require 'stage5.used'

local found, cancels, most = {}, {}, tonumber(ARGV[3])
if redis.call('EXISTS', Status.index.PENDING, KEYS[11]) == 0 then
  return '{}'
end

-- Adds those tasks that have the status, and a value in the field. Damaged ones are added, too. A task that a cancel
-- is about to reach waits for no agent.
local function add(ids, status, field)
  for _, id in ipairs(ids) do
    if not found[id] then
      local task = { fields(KEYS[12] .. id, 'status', 'updatedAt', field, 'unresolved') }
      local waits = task[1] == status and not task[4] and (task[3] or '') ~= ''
      if waits and not (status == 'PENDING' and Cancels.cancel_comes(id, cancels)) or task[1] and not Status.index[task[1]] then
        found[id] = task[1] .. (task[2] or '')
      end
    end
  end
end

add(redis.call('ZRANGE', KEYS[11], 0, most - 1), 'RUNNING', 'unreachableSince')
add(redis.call('ZRANGE', KEYS[10], -most, -1), 'PENDING', 'waiting')
-- tasks:unplaceable expires while no scheduler leads.
add(redis.call('ZRANGEBYSCORE', KEYS[9], '-inf', Time.now + ARGV[4], 'LIMIT', 0, most), 'PENDING', 'waiting')
add(redis.call('ZRANGE', KEYS[8], 0, most - 1), 'PENDING', 'status')
if Used.has_project_indexes() then
  add(Turns.ready_by_lanes(KEYS[8], most), 'PENDING', 'status')
  -- The many tasks of one project that fit no agent must not hide those of another.
  for _, project in ipairs(redis.call('ZCARD', KEYS[10]) > most and { 'default', unpack(ProjectIndexes.indexed_projects(), 2) } or {}) do
    for _, id in ipairs(ProjectLists.project_range(project, Status.index.PENDING, '-inf', '+inf', math.ceil(most / 20), true)) do
      add({ redis.call('ZSCORE', KEYS[10], id) and id or nil }, 'PENDING', 'waiting')
    end
  end
end
-- Tasks for other agents may wait behind a long backlog.
add(redis.call('ZRANGE', KEYS[8], -math.ceil(most / 10), -1), 'PENDING', 'status')
return cjson.encode(found)
