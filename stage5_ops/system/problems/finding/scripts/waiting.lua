-- waiting: lists the tasks that wait for an agent. It writes nothing.
-- Returns a JSON object: id -> a text that changes with the task. It ends with + if unlisted tasks wait in its line.
local Cancels = require 'stage5_ops.automation.descendants.scripts.cancels'
local Parking = require 'lib.parking'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Turns = require 'stage5_ops.base.store.scripts.turns'
local Used = require 'stage5_ops.base.store.scripts.used'

-- It reads at most `most` tasks of each list. The leader sets a task aside for at most `aside_ms`.
local pending, delayed, unplaceable, unreachable, task_prefix = KEYS[8], KEYS[9], KEYS[10], KEYS[11], KEYS[12]
local most, aside_ms = tonumber(ARGV[3]), ARGV[4]

local found, cancels = {}, {}
if redis.call('EXISTS', Status.index.PENDING, unreachable) == 0 then
  return '{}'
end

-- Adds those tasks that have the status, and a value in the field. Damaged ones are added, too. A task that a cancel
-- is about to reach waits for no agent.
local function add(ids, status, field)
  for _, id in ipairs(ids) do
    if not found[id] then
      local its_status, updated, value, unresolved = hmget(task_prefix .. id, 'status', 'updatedAt', field, 'unresolved')
      local waits = its_status == status and not unresolved and (value or '') ~= ''
      local damaged = its_status and not Status.index[its_status]
      if waits and not (status == 'PENDING' and Cancels.cancel_comes(id, cancels)) or damaged then
        found[id] = its_status .. (updated or '')
      end
    end
  end
end

-- Adds the first task of each line, and `most` further ones. Short lines leave the rest of their shares to long ones.
local function add_parked(lines)
  local sizes = {}
  for _, line in ipairs(lines) do
    sizes[line] = redis.call('ZCARD', Parking.key_of(line))
  end
  table.sort(lines, function(a, b) return sizes[a] < sizes[b] end)
  local left = most + #lines
  for n, line in ipairs(lines) do
    local share = math.floor(left / (#lines - n + 1))
    local ids = redis.call('ZRANGE', Parking.key_of(line), 0, share - 1)
    add(ids, 'PENDING', 'parkedIn')
    left = left - #ids
    local last = ids[#ids]
    if #ids < sizes[line] and found[last] then
      found[last] = found[last] .. '+'
    end
  end
end

add(redis.call('ZRANGE', unreachable, 0, most - 1), 'RUNNING', 'unreachableSince')
add(redis.call('ZRANGE', unplaceable, -most, -1), 'PENDING', 'waiting')
-- tasks:unplaceable expires while no scheduler leads.
add(redis.call('ZRANGEBYSCORE', delayed, '-inf', Time.now + aside_ms, 'LIMIT', 0, most), 'PENDING', 'waiting')
local lines = redis.call('ZRANGE', space .. 'parking:agents', 0, most - 1)
add_parked(lines)
add(redis.call('ZRANGE', pending, 0, most - 1), 'PENDING', 'status')
if Used.has_project_indexes() then
  add(Turns.ready_by_lanes(pending, most), 'PENDING', 'status')
  -- The many tasks of one project that fit no agent must not hide those of another.
  local crowded, share = #lines == most or redis.call('ZCARD', unplaceable) > most, math.ceil(most / 20)
  for _, project in ipairs(crowded and { 'default', unpack(ProjectIndexes.indexed_projects(), 2) } or {}) do
    for _, id in ipairs(ProjectLists.project_range(project, Status.index.PENDING, '-inf', '+inf', share, true)) do
      add({ redis.call('ZSCORE', unplaceable, id) and id or nil }, 'PENDING', 'waiting')
      local line = hmget(task_prefix .. id, 'parkedIn') or ''
      add({ string.find(line, '^agents:') and id or nil }, 'PENDING', 'parkedIn')
    end
  end
end
-- Tasks for other agents may wait behind a long backlog.
add(redis.call('ZRANGE', pending, -math.ceil(most / 10), -1), 'PENDING', 'status')
return cjson.encode(found)
