-- Projects and outermost runs (budget.lua) take turns, so that a large one slows only itself.

-- Returns the score with which a step joins steps:due: one round after the last due step of its run, or else in the
-- present round. A round counts as 2 ms from the time when the queue was last empty. In each round, only 16 runs of a
-- project join, so that its many small runs delay no other project.
local function turn_of_step(id)
  local due, nesting = space .. 'steps:due', nesting_of(id)
  local last = nesting and fields(nesting.key, 'lastDue')[1]
  local own = last and redis.call('ZSCORE', due, last)
  if nesting then
    redis.call('HSET', nesting.key, 'lastDue', id)
  end
  if own then
    return own + 2
  end
  local turn, project = (redis.call('ZRANGE', due, 0, 0, 'WITHSCORES')[2] or now) + 1, project_of_task(id)
  if project then
    local before, at = string.match(fields(space .. 'steps:turns', project)[1] or '', '^(%S+) (%d+%.%d+)$')
    if before and tonumber(redis.call('ZSCORE', due, before) or -1) == tonumber(at) then
      turn = math.max(turn, at + 2 / 16)
    end
    redis.call('HSET', space .. 'steps:turns', project, string.format('%s %.3f', id, turn))
  end
  return turn
end

-- Returns up to `limit` members of a sorted set that are due at the time `at`. Each begins with the name of a job or
-- schedule. If more are due, the projects among the first 20,000 take turns.
local function due_in_turns(key, at, limit)
  local due = redis.call('ZRANGEBYSCORE', key, '-inf', at, 'LIMIT', 0, limit)
  if #due < limit or not has_project_indexes() then
    return due
  end
  local projects, line_of, lines, chosen = {}, {}, {}, {}
  for _, name in ipairs(redis.call('ZRANGEBYSCORE', key, '-inf', at, 'LIMIT', 0, 20000)) do
    local prefix = string.match(name, '^%w+%-') or ''
    local project = projects[prefix] or project_by_prefix(prefix)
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

-- A run is large if it has more than LARGE tasks, or if they share a large value. Its ready tasks wait in
-- a lane of queue:pending: their scores are their turns plus a multiple of LANE.
-- Two large runs may share a lane. All other tasks are in lane 0.
local LARGE, LANE, LANES = 100, 1e13, 887

-- The `ancestry` of tasks by their ids, if the script has read it anyway. A family (descendants.lua) counts as one run.
local family_paths = {}

-- Returns the number of a task's lane. Stage 1 has no lanes, so a run gets one only with a sign of stage 5: steps have
-- added tasks to it, it has a job, or the store has an archive.
local function lane_of(id)
  local nesting = nesting_of(id) or family_paths[id] and { counter = family_key(family_paths[id]), steps = 1 }
  local size = nesting and not nesting.lane and fields(nesting.counter, 'taskCount', 'sharesValues', 'job')
  if size and (size[2] or (size[1] or size[3] or has_archive()) and task_count(nesting) > LARGE) then
    local head = string.match(nesting.counter, ':(.*)', #space + 1)
    nesting.lane = 0
    for at = 1, #head do
      nesting.lane = (nesting.lane * 31 + string.byte(head, at)) % LANES + 1
    end
  end
  return nesting and nesting.lane or 0
end

-- Each project but `default` has PROJECT_LANES lanes below 0, so that neither its backlog nor its priorities delay another
-- project. The first is for its usual tasks, and the others for its large runs. The hash projects:lanes numbers the
-- projects. From the 113th on, scores are too large to keep each millisecond, which only blurs the order a little.
local PROJECT_LANES = 8

-- Returns the score in queue:pending of a task with this turn.
local function in_lane(id, at)
  local lane, project = lane_of(id), project_of_task(id)
  if project and project ~= 'default' then
    local key = space .. 'projects:lanes'
    local number = redis.call('HGET', key, project)
    if not number then
      number = #redis.call('HKEYS', key) + 1
      redis.call('HSET', key, project, number)
    end
    lane = (lane > 0 and lane % (PROJECT_LANES - 1) + 1 or 0) - number * PROJECT_LANES
  end
  return lane == 0 and at or string.format('%.0f', lane * LANE + at)
end

-- Returns a list of lanes for each project that has ready tasks. A lane has its first ids and scores in `found`.
local function read_lanes(pending, limit)
  local projects, from, last = {}, '-inf', nil
  while true do
    local first = redis.call('ZRANGEBYSCORE', pending, from, '(' .. (LANES + 1) * LANE, 'WITHSCORES', 'LIMIT', 0, 1)[2]
    if not first then
      return projects
    end
    local lane = math.max(-1e6, math.floor(first / LANE))
    local number = math.min(0, math.floor(lane / PROJECT_LANES))
    from = string.format('%.0f', (lane + 1) * LANE)
    if number ~= last then
      projects[#projects + 1], last = {}, number
    end
    table.insert(projects[#projects], { base = lane * LANE, usual = lane == number * PROJECT_LANES, at = 1,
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

-- Returns the next ready tasks, one of each project in turn; nothing if there is only lane 0. Projects at their maxRunning
-- are left out. The first project and the first lane are random, because often only one slot is free.
local function ready_by_lanes(pending, limit)
  if not has_project_indexes() and redis.call('ZCOUNT', pending, LANE, '+inf') == 0 then
    return
  end
  local projects, lines, ids, random = read_lanes(pending, limit), {}, {}, tonumber(clock[2])
  for _, lanes in ipairs(projects) do
    if not at_max_running(lanes[1].found[1] and project_of_task(lanes[1].found[1])) then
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
    if lane_of(id) > 0 and fields(space .. 'task:' .. id, 'cancelRequested')[1] then
      return true
    end
  end
end

-- Returns whether more than a thousand tasks of a project wait.
local function has_backlog(project)
  return project and count_in_project(project, 'PENDING') > 1000
end

-- Returns after how many ms to check a task that a hint will wake. Such checks are only for repairs. Large runs and
-- backlogs get about 500 of them a second, or they would keep `promote` from all other tasks.
local function repair_after(id, usual)
  local spread = usual >= LOOK_AGAIN and 2 * redis.call('ZCARD', space .. 'queue:delayed') or 0
  return spread > usual and (lane_of(id) > 0 or has_backlog(project_of_task(id))) and spread or usual
end
