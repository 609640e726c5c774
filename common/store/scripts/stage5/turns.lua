-- Outermost runs (budget.lua) take turns, so that a large run slows only itself.

-- Returns the score with which a step joins steps:due: one round after the last due step of its run, or else in the
-- present round. A round counts as 2 ms from the time when the queue was last empty.
local function turn_of_step(id)
  local due, nesting = space .. 'steps:due', nesting_of(id)
  local last = nesting and fields(nesting.key, 'lastDue')[1]
  local own = last and redis.call('ZSCORE', due, last)
  if nesting then
    redis.call('HSET', nesting.key, 'lastDue', id)
  end
  return own and own + 2 or (redis.call('ZRANGE', due, 0, 0, 'WITHSCORES')[2] or now) + 1
end

-- A run is large if it has more than LARGE tasks, or if they share a large value. Its ready tasks wait in
-- a lane of queue:pending: their scores are their turns plus a multiple of LANE.
-- Two large runs may share a lane. All other tasks are in lane 0.
local LARGE, LANE, LANES = 100, 1e13, 887

-- Returns the number of a task's lane. Stage 1 has no lanes, so a run gets one only with a sign of stage 5: steps have
-- added tasks to it, it has a job, or the store has an archive.
local function lane_of(id)
  local nesting = nesting_of(id)
  local size = nesting and not nesting.lane and fields(nesting.key, 'taskCount', 'sharesValues', 'job')
  if size and (size[2] or (size[1] or size[3] or has_archive()) and task_count(nesting) > LARGE) then
    nesting.lane = 0
    for at = 1, #nesting.run do
      nesting.lane = (nesting.lane * 31 + string.byte(nesting.run, at)) % LANES + 1
    end
  end
  return nesting and nesting.lane or 0
end

-- Returns the score in queue:pending of a task with this turn.
local function in_lane(id, at)
  local lane = lane_of(id)
  return lane == 0 and at or string.format('%.0f', lane * LANE + at)
end

-- Returns the first ids and scores of each lane that has tasks.
local function read_lanes(pending, limit)
  local lanes, from = {}, '-inf'
  while true do
    local first = redis.call('ZRANGEBYSCORE', pending, from, '(' .. (LANES + 1) * LANE, 'WITHSCORES', 'LIMIT', 0, 1)[2]
    if not first then
      return lanes
    end
    local base = math.max(0, math.floor(first / LANE)) * LANE
    from = string.format('%.0f', base + LANE)
    local found = redis.call('ZRANGEBYSCORE', pending, first, '(' .. from, 'WITHSCORES', 'LIMIT', 0, limit)
    lanes[#lanes + 1] = { base = base, found = found, at = 1 }
  end
end

-- Returns the next ready tasks, one of each lane in turn; nothing if no large run has any. The first lane is random,
-- because often only one slot is free. A task of a large run never overtakes one of lane 0 with an earlier turn.
local function ready_by_lanes(pending, limit)
  if redis.call('ZCOUNT', pending, LANE, '+inf') == 0 then
    return
  end
  local lanes, ids, number, passed = read_lanes(pending, limit), {}, tonumber(clock[2]), 0
  while #ids < limit and passed < #lanes do
    local lane, usual = lanes[number % #lanes + 1], lanes[1]
    local score, rival = lane.found[lane.at + 1], usual.base == 0 and usual.found[usual.at + 1]
    number, passed = number + 1, passed + 1
    if score and not (rival and tonumber(rival) < score - lane.base) then
      ids[#ids + 1], lane.at, passed = lane.found[lane.at], lane.at + 2, 0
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

-- Returns after how many ms to check a task that a hint will wake. Such checks are only for repairs. Large runs get about
-- 500 of them a second, or they would keep `promote` from all other tasks.
local function repair_after(id, usual)
  local spread = usual >= LOOK_AGAIN and 2 * redis.call('ZCARD', space .. 'queue:delayed') or 0
  return spread > usual and lane_of(id) > 0 and spread or usual
end
