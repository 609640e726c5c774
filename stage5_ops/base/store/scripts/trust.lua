-- Trusted tasks, and the results that they get (common/features/stage5/trust.py).

-- Returns whether one of the tasks in a field `needs` is not trusted. Shards have the same field, so it is checked once.
local untrusted_needs = {}
local function needs_untrusted(needs)
  for _, need in ipairs(untrusted_needs[needs] == nil and decoded(needs) or {}) do
    untrusted_needs[needs] = untrusted_needs[needs] or hmget(space .. 'task:' .. need, 'trusted') ~= '1'
  end
  return untrusted_needs[needs]
end

-- Called with a new task outside of workflows that needs others. It gets their results, so it is trusted only if they are.
local function inherit_trust(task, needs)
  if needs_untrusted(needs) and redis.call('HDEL', task, 'trusted', 'input') > 0 then
    redis.call('HSET', task, 'untrustedInput', 'some tasks that it needs')
  end
end

-- Called when a step of a job is retried, or gets an approval while it waits. If it was created before its job was
-- protected, or by an earlier release, it would get results that a new step does not get.
local function guard_input(task, workflow, job)
  local needs, input = hmget(task, 'needs', 'input')
  local protected, summary = hmget(space .. 'job:' .. job, 'secrets', 'summary')
  if not (needs and workflow) or protected ~= '1' or decoded(summary).anyInput or input == 'none' then
    return
  end
  local trusted, outer = hmget(space .. 'workflow:' .. workflow, 'trusted', 'job')
  if not trusted and not (outer and hmget(space .. 'job:' .. outer, 'secrets') == '1') then
    redis.call('HSET', task, 'input', 'none', 'withheld', 'the tasks that it needs')
  elseif trusted and not input and needs_untrusted(needs) then
    redis.call('HSET', task, 'input', 'trusted', 'withheld', 'some tasks that it needs')
  end
end

-- Takes a task's trust for good, because the owner of a borrowed machine can influence its results. `tainted` says that
-- an admin wrote it. The history checker needs the number of `trusted_attempts`.
local function taint(task, trusted_attempts)
  if redis.call('HDEL', task, 'trusted') == 1 then
    redis.call('HSET', task, 'tainted', '1', 'trustedAttempts', trusted_attempts)
  end
end

-- Returns whether the job of a task or workflow is protected, or that of a run around it.
local function in_protected_job(key)
  local job, workflow, parent, secrets, files = hmget(key, 'job', 'workflow', 'parent', 'secrets', 'secretFiles')
  local outer = workflow and 'workflow:' .. workflow or parent and 'task:' .. parent
  return job and (secrets or files or hmget(space .. 'job:' .. job, 'secrets') == '1')
    or outer and in_protected_job(space .. outer)
end

-- Called when the needs of a task have ended, which may have lost their trust since its creation. As in
-- jobs/inputs.py, the step of a protected job goes without their results, and any other task loses its trust too.
local function follow_needs(task)
  local input, withheld, job = hmget(task.key, 'input', 'withheld', 'job')
  if input ~= 'trusted' or withheld or not (task.needs and needs_untrusted(task.needs)) then
    return
  elseif in_protected_job(task.key) then
    redis.call('HSET', task.key, 'withheld', 'some tasks that it needs')
  elseif not (job and decoded(hmget(space .. 'job:' .. job, 'summary')).anyInput) then
    taint(task.key, task.attempt)
    redis.call('HDEL', task.key, 'input')
    redis.call('HSET', task.key, 'untrustedInput', 'some tasks that it needs')
  end
end

-- Returns the error of a failed attempt, with the results that it did not get.
local function with_withheld(task, error_text)
  local withheld, input = hmget(task, 'withheld', 'input')
  if not withheld then
    return error_text
  end
  return (error_text ~= '' and error_text .. '; ' or '') .. 'it got no results of ' .. withheld
    .. ', because its job is protected and '
    .. (input == 'none' and 'no admin wrote this workflow' or 'they are not trusted')
    .. '. An admin can store the '
    .. (input == 'none' and 'workflow' or 'jobs of those steps and keep them off borrowed machines')
    .. ', or give this job `anyInput: true`'
end

return {
  inherit_trust = inherit_trust, guard_input = guard_input, taint = taint, follow_needs = follow_needs,
  with_withheld = with_withheld,
}
