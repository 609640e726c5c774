-- Gives large runs and projects their own ranges of scores in the queue. turns.lua reads them in turns.
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local Queue = require 'lib.queue'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local Used = require 'stage5_ops.base.store.scripts.used'

-- A run is large if it has more than LARGE tasks, or if they share a large value. Its ready tasks wait in
-- a lane of queue:pending: their scores are their turns plus a multiple of LANE.
-- Two large runs may share a lane. All other tasks are in lane 0.
local LARGE, LANE, LANES = 100, tonumber(Used.FIRST_LANE), 887

-- Stage 1 has no lanes, so a run gets one only with a sign of stage 5: steps have added tasks to it, it has a job, or the
-- store has an archive.
local function gets_lane(nesting)
  local has_grown, shares_values, job = hmget(nesting.counter, 'taskCount', 'sharesValues', 'job')
  return shares_values or (has_grown or job or Used.has_archive()) and Nesting.task_count(nesting) > LARGE
end

-- Returns the number of a task's lane.
local function lane_of(id)
  local path = Used.family_paths[id]
  local nesting = Nesting.nesting_of(id) or path and { counter = Nesting.family_key(path), steps = 1 }
  if nesting and not nesting.lane and gets_lane(nesting) then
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
  local lane, project = lane_of(id), Quotas.project_of_task(id)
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

-- Returns whether more than a thousand tasks of a project wait.
local function has_backlog(project)
  return project and ProjectIndexes.count_in_project(project, 'PENDING') > 1000
end

-- Returns after how many ms to check a task that a hint will wake. Such checks are only for repairs. Large runs and
-- backlogs get about 500 of them a second, or they would keep `promote` from all other tasks.
local function repair_after(id, usual)
  local spread = usual >= Queue.RECHECK_MS and 2 * redis.call('ZCARD', space .. 'queue:delayed') or 0
  return spread > usual and (lane_of(id) > 0 or has_backlog(Quotas.project_of_task(id))) and spread or usual
end

return {
  LANE = LANE, LANES = LANES, lane_of = lane_of, PROJECT_LANES = PROJECT_LANES, in_lane = in_lane,
  repair_after = repair_after,
}
