-- Links a new run to the run or step that has caused it.
local Cancels = require 'stage5_ops.automation.descendants.scripts.cancels'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'

-- If another run causes a job's new run, that has the field `follows` (a member of after:due), or `parent` (a step) with
-- `parentRound`. Returns whether that cause is used up or withdrawn.
local function cause_is_gone(run)
  if run.parent then
    local step, round = space .. 'task:' .. run.parent, run.parentRound
    local served, cancelled = hmget(step, 'childRound', 'cancelRequested')
    return not Steps.step_is(step, 'open', round) or served == round or cancelled == '1' or Cancels.cancel_comes(run.parent)
  end
  -- A follower that a pause has left out is no longer due. The ticket of its repair lets it start only once.
  return run.follows and not run.repair and not redis.call('ZSCORE', space .. 'after:due', run.follows)
end

-- Removes a member of after:due with its details.
local function drop_due_follower(member)
  redis.call('ZREM', space .. 'after:due', member)
  redis.call('HDEL', space .. 'after:ends', member)
  redis.call('HDEL', space .. 'after:troubles', member)
end

-- Called with a new run of a job, but not with a step. Uses up its cause, so that no second run can have it, and
-- records which jobs follow it. Returns whether any do.
local function link_run(run)
  if run.parent then
    local step = space .. 'task:' .. run.parent
    redis.call('HSET', step, 'child', run.id, 'childRound', run.parentRound)
    redis.call('HSET', run.key, 'lineage', Ends.lineage_after(space .. 'workflow:' .. hmget(step, 'workflow'), step))
    Ends.pass_people_up(run.key, step)
    return Steps.wake_step(run.parent)
  elseif run.follows then
    local left_out = run.repair and (Records.read(run.job, decoded(run.piece).id or '') or {}).follower
    local ended = decoded(left_out and left_out.ended or hmget(space .. 'after:ends', run.follows))
    redis.call('HSET', run.key, 'lineage', ended.lineage or '{}', 'followsName', ended.name or '',
      'followsFirst', ended.first or ended.name or '')
    if ended.planned then
      redis.call('HSET', run.key, 'plannedAt', ended.planned)
    end
    if ended.standsInFor then
      redis.call('HSET', run.key, 'standsInFor', ended.standsInFor)
    end
    drop_due_follower(run.follows)
  end
  local followers = redis.call('SMEMBERS', space .. 'job:' .. run.job .. ':followers')
  local field = run.noFollowers and 'leftOutFollowers' or 'followers'
  return followers[1] and redis.call('HSET', run.key, field, table.concat(followers, ' '))
end

return { cause_is_gone = cause_is_gone, drop_due_follower = drop_due_follower, link_run = link_run }
