-- Projects and outermost runs (nesting.lua) take turns, so that a large one slows only itself.
local Borders = require 'stage5_ops.automation.projects.scripts.borders'
local Lanes = require 'stage5_ops.base.store.scripts.lanes'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local Time = require 'lib.time'
local Used = require 'stage5_ops.base.store.scripts.used'

-- Returns up to `limit` members of a sorted set that are due at the time `at`. Each begins with the name of a job or
-- schedule. If more are due, the projects among the first 20,000 take turns.
local function due_in_turns(key, at, limit)
  local due = redis.call('ZRANGEBYSCORE', key, '-inf', at, 'LIMIT', 0, limit)
  if #due < limit or not Used.has_project_indexes() then
    return due
  end
  local projects, line_of, lines, chosen = {}, {}, {}, {}
  for _, name in ipairs(redis.call('ZRANGEBYSCORE', key, '-inf', at, 'LIMIT', 0, 20000)) do
    local prefix = string.match(name, '^%w+%-') or ''
    local project = projects[prefix] or Borders.project_by_prefix(prefix)
    projects[prefix] = project
    if not line_of[project] then
      line_of[project] = {}
      lines[#lines + 1] = line_of[project]
    end
    table.insert(line_of[project], name)
  end
  for place = 0, limit * #lines - 1 do
    chosen[#chosen + 1] = #chosen < limit and lines[place % #lines + 1][math.floor(place / #lines) + 1] or nil
  end
  return chosen
end

-- Returns a list of lanes for each project that has ready tasks. A lane has its first ids and scores in `found`.
local function read_lanes(pending, limit)
  local projects, from, to, last = {}, '-inf', '(' .. (Lanes.LANES + 1) * Lanes.LANE, nil
  while true do
    local _, first = unpack(redis.call('ZRANGEBYSCORE', pending, from, to, 'WITHSCORES', 'LIMIT', 0, 1))
    if not first then
      return projects
    end
    local lane = math.max(-1e6, math.floor(first / Lanes.LANE))
    local number = math.min(0, math.floor(lane / Lanes.PROJECT_LANES))
    from = string.format('%.0f', (lane + 1) * Lanes.LANE)
    if number ~= last then
      projects[#projects + 1], last = {}, number
    end
    table.insert(projects[#projects], { base = lane * Lanes.LANE, usual = lane == number * Lanes.PROJECT_LANES, at = 1,
      found = redis.call('ZRANGEBYSCORE', pending, first, '(' .. from, 'WITHSCORES', 'LIMIT', 0, limit) })
  end
end

-- Returns the next ready tasks of one project, one of each lane in turn, from the lane `number` on.
-- A task of a large run never overtakes a usual task with an earlier turn.
local function merge_lanes(lanes, limit, number)
  local ids, passed = {}, 0
  while #ids < limit and passed < #lanes do
    local lane, first = lanes[number % #lanes + 1], lanes[1]
    local score, rival = lane.found[lane.at + 1], first.usual and first.found[first.at + 1]
    number, passed = number + 1, passed + 1
    if score and not (rival and rival - first.base < score - lane.base) then
      ids[#ids + 1], lane.at, passed = lane.found[lane.at], lane.at + 2, 0
    end
  end
  return ids
end

-- Returns the next ready tasks, one of each project in turn. Projects at their maxRunning
-- are left out. The first project and the first lane are random, because often only one slot is free.
local function ready_by_lanes(pending, limit)
  local _, micros = unpack(Time.clock)
  local projects, lines, ids, random = read_lanes(pending, limit), {}, {}, tonumber(micros)
  for _, lanes in ipairs(projects) do
    if not Quotas.at_max_running(lanes[1].found[1] and Quotas.project_of_task(lanes[1].found[1])) then
      lines[#lines + 1] = merge_lanes(lanes, limit, math.floor(random / #projects))
    end
  end
  for place = 0, limit * #lines - 1 do
    if #ids < limit then
      ids[#ids + 1] = lines[(random + place) % #lines + 1][math.floor(place / #lines) + 1]
    end
  end
  return ids
end

-- Returns whether one of the next due steps is in a large run, and is being cancelled.
local function large_cancel_goes_on()
  for _, id in ipairs(redis.call('ZRANGE', space .. 'steps:due', 0, 9)) do
    if Lanes.lane_of(id) > 0 and hmget(space .. 'task:' .. id, 'cancelRequested') then
      return true
    end
  end
end

return { due_in_turns = due_in_turns, ready_by_lanes = ready_by_lanes, large_cancel_goes_on = large_cancel_goes_on }
