-- Links a new run to the run or step that has caused it.
local Cancels = require 'stage5.cancels'
local Ends = require 'stage5.ends'
local Steps = require 'stage5.steps'

-- The fields of a job's run begin at ARGV[from]. If another run causes it, the third is `follows` (a member of
-- after:due), or `parent` (a step) with `parentRound` behind it. Returns whether that cause is used up or withdrawn.
local function cause_is_gone(from)
  local kind, cause, _, round = unpack(ARGV, from + 4, from + 7)
  if kind == 'parent' then
    local step = space .. 'task:' .. cause
    local served, cancelled = fields(step, 'childRound', 'cancelRequested')
    return not Steps.step_is(step, 'open', round) or served == round or cancelled == '1' or Cancels.cancel_comes(cause)
  end
  return kind == 'follows' and not redis.call('ZSCORE', space .. 'after:due', cause)
end

-- Removes a member of after:due with its details.
local function drop_due_follower(member)
  redis.call('ZREM', space .. 'after:due', member)
  redis.call('HDEL', space .. 'after:ends', member)
  redis.call('HDEL', space .. 'after:troubles', member)
end

-- Called with a new run of a job, but not with a step. Uses up its cause, so that no second run can have it, and
-- records which jobs follow it. Returns whether any do.
local function link_run(run, id, from)
  local kind, cause, _, round = unpack(ARGV, from + 4, from + 7)
  if kind == 'parent' then
    local step = space .. 'task:' .. cause
    redis.call('HSET', step, 'child', id, 'childRound', round)
    redis.call('HSET', run, 'lineage', Ends.lineage_after(space .. 'workflow:' .. fields(step, 'workflow'), step))
    Ends.pass_people_up(run, step)
    return Steps.wake_step(cause)
  elseif kind == 'follows' then
    local ended = decoded(fields(space .. 'after:ends', cause))
    redis.call('HSET', run, 'lineage', ended.lineage or '{}', 'followsName', ended.name or '')
    drop_due_follower(cause)
  end
  local followers = redis.call('SMEMBERS', space .. 'job:' .. ARGV[from + 1] .. ':followers')
  return followers[1] and redis.call('HSET', run, 'followers', table.concat(followers, ' '))
end

return { cause_is_gone = cause_is_gone, drop_due_follower = drop_due_follower, link_run = link_run }
