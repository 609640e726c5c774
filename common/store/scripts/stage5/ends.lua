-- The end of a run, and the runs that others cause: followers (`after`) and child runs (stage5_ops/automation/jobs/flows).

-- Returns the status of a workflow if all its tasks have ended, as `workflow_status` does. The workflow remembers a
-- random task that has not, so that the ends of 1,000 tasks look through them about seven times.
local function workflow_end(workflow)
  local key, prefix = space .. 'workflow:' .. workflow, space .. 'task:' .. workflow .. '.'
  local known = fields(key, 'unended')[1]
  if known and not final[fields(prefix .. known, 'status')[1] or 'SUCCESS'] then
    return
  end
  local names, worst = {}, 'SUCCESS'
  for name in string.gmatch(step_names(key), '%S+') do
    names[#names + 1] = name
  end
  for i = 1, #names do
    local name = names[(clock[2] - i) % #names + 1]
    local status, cause = unpack(fields(prefix .. name, 'status', 'cause'), 1, 2)
    local how = status == 'CANCELLED' and string.match(cause or '', '^%l*')
    if status and not final[status] then
      redis.call('HSET', key, 'unended', name)
      return
    elseif status == 'FAILED' and cause ~= 'ok' or how == 'failure' then
      worst = 'FAILED'
    elseif how and how ~= 'ok' and worst == 'SUCCESS' then
      worst = 'CANCELLED'
    end
  end
  return worst
end

-- Returns the items of these lists, each once; nil if there are none.
local function union(...)
  local items, seen = {}, {}
  for _, list in ipairs({ ... }) do
    for _, item in ipairs(list) do
      items[#items + 1], seen[item] = not seen[item] and item or nil, true
    end
  end
  return items[1] and items
end

-- Returns the person or token in a `by`, or nil; see stage5_ops/access/login/identity.py.
local function identity(text)
  return string.match(text, '/.*(~%x+)$') or string.match(text, '/(.+)$')
end

-- Returns who wrote the revision that a task or workflow is a run of, if that is still kept; or who
-- submitted a workflow without a job.
local function author_of(run)
  local job, revision, submitter = unpack(fields(run, 'job', 'jobRevision', 'createdBy'), 1, 3)
  if not job then
    return identity(submitter or '') and submitter
  end
  return decoded(fields(space .. 'job:' .. job .. ':revisions', revision .. ':about')[1]).updatedBy
end

-- Returns the field `lineage` for the runs that this one causes: the `jobs` that have led to them, who has scheduled or
-- retried those (`askers`), and who wrote them (`authors`). These people can't approve the new runs.
-- If the starter has retried the `step` of a child run, earlier retries don't count for that child run.
local function lineage_after(run, step)
  local found = fields(run, 'lineage', 'job', 'scheduledBy', 'retriers', 'writtenBy', 'jobStartedBy')
  local retrier = step and identity(fields(step, 'retriedBy')[1] or '')
  local starter = step and fields(step, 'jobStartedBy')[1] or found[6]
  local retriers = retrier and retrier == identity(starter or '') and {} or decoded(found[4])
  local before = decoded(found[1])
  return cjson.encode({ jobs = union(before.jobs or {}, { found[2] or nil }),
    askers = union(before.askers or {}, decoded(found[3]), retriers),
    authors = union(before.authors or {}, decoded(found[5]), { author_of(run) }) })
end

-- Adds those who wrote or retried a child run to the run of its `step`, which passes them on at its own end.
local function pass_people_up(run, step)
  local outer = space .. 'workflow:' .. (fields(step, 'workflow')[1] or '')
  for _, name in ipairs(redis.call('HEXISTS', outer, 'spec') == 1 and { 'writtenBy', 'retriers' } or {}) do
    local people = union(decoded(fields(outer, name)[1]), decoded(fields(run, name)[1]))
    if people then
      redis.call('HSET', outer, name, cjson.encode(people))
    end
  end
end

-- The fields of a job's run begin at ARGV[from]. If another run causes it, the third is `follows` (a member of
-- after:due), or `parent` (a step) with `parentRound` behind it. Returns whether that cause is used up or withdrawn.
local function cause_is_gone(from)
  local kind, cause, _, round = unpack(ARGV, from + 4, from + 7)
  if kind == 'parent' then
    local step = space .. 'task:' .. cause
    local served, cancelled = unpack(fields(step, 'childRound', 'cancelRequested'), 1, 2)
    return not step_is(step, 'open', round) or served == round or cancelled == '1' or cancel_comes(cause)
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
    redis.call('HSET', run, 'lineage', lineage_after(space .. 'workflow:' .. fields(step, 'workflow')[1], step))
    pass_people_up(run, step)
    return wake_step(cause)
  elseif kind == 'follows' then
    local ended = decoded(fields(space .. 'after:ends', cause)[1])
    redis.call('HSET', run, 'lineage', ended.lineage or '{}', 'followsName', ended.name or '')
    drop_due_follower(cause)
  end
  local followers = redis.call('SMEMBERS', space .. 'job:' .. ARGV[from + 1] .. ':followers')
  return followers[1] and redis.call('HSET', run, 'followers', table.concat(followers, ' '))
end

-- Gives the step of a child run the warnings of that run, and ten of each kind from its tasks.
local function pass_warnings_up(run, step)
  local id, own, of_tasks = unpack(fields(run, 'workflowId', 'warnings', 'hadWarnings'), 1, 3)
  if fields(step, 'unresolved')[1] ~= 'open' then
    return
  end
  add_warnings(step, own or '')
  local counts = {}
  for name in string.gmatch(of_tasks and fields(run, 'tasks')[1] or '', '%S+') do
    local status, lines = unpack(fields(space .. 'task:' .. id .. '.' .. name, 'status', 'warnings'), 1, 2)
    for line in string.gmatch(status == 'SUCCESS' and lines or '', '[^\n]+\n') do
      local named, kind = as_inner_warning(line, name)
      counts[kind] = (counts[kind] or 0) + 1
      add_warnings(step, counts[kind] <= 10 and named or '')
    end
  end
end

-- Returns the names of a run's parameters that come from untrusted tasks, or '*' for all. Followers that 0.9.0 has
-- started don't list them.
local function untrusted_params(run)
  local names, follows, trusted = unpack(fields(run, 'untrustedParams', 'follows', 'trusted'), 1, 3)
  return names or follows and trusted ~= '1' and '*' or ''
end

-- Called at each end of a run whose tasks have the field `followed`. `name` is its key without the namespace. A follower
-- leaves the run's list at the first end that matches, so a retry can't start it again.
local function on_run_end(name, status)
  local run, left = space .. name, {}
  local found = fields(run, 'parent', 'followers', 'job', 'jobParams', 'jobStartedBy', 'createdAt', 'jobNumber')
  if found[1] then
    if status == 'SUCCESS' then
      pass_warnings_up(run, space .. 'task:' .. found[1])
    elseif status == 'FAILED' then
      note_called_off(run, space .. 'task:' .. found[1])
    end
    pass_people_up(run, space .. 'task:' .. found[1])
    pass_beginning_up(run, space .. 'task:' .. found[1])
    return wake_step(found[1])
  end
  for follower in string.gmatch(found[2] or '', '%S+') do
    local after = decoded(fields(space .. 'job:' .. follower, 'summary')[1]).after or {}
    if after.job == found[3] and ({ success = 'SUCCESS', failure = 'FAILED', always = status })[after.when] == status then
      local cause = follower .. ' ' .. name .. ' ' .. found[6]
      redis.call('HSET', space .. 'after:ends', cause,
        cjson.encode({ job = found[3], params = found[4], startedBy = found[5], at = stamp, lineage = lineage_after(run),
          untrusted = untrusted_params(run), name = found[7] and found[3] .. '#' .. found[7] or nil }))
      redis.call('ZADD', space .. 'after:due', now_text, cause)
    else
      left[#left + 1] = follower
    end
  end
  if found[2] then
    redis.call('HSET', run, 'followers', table.concat(left, ' '))
  end
end

-- Returns whether a task belongs to a child run that can't be retried now. People can retry it while its step follows it.
-- The step itself passes its `round`, and can retry it once in each.
local function parent_refuses(task, round)
  local workflow = fields(task, 'workflow')[1]
  local parent = workflow and fields(space .. 'workflow:' .. workflow, 'parent')[1]
  if not parent then
    return false
  end
  local step = space .. 'task:' .. parent
  local child, served, cancelled = unpack(fields(step, 'child', 'childRound', 'cancelRequested'), 1, 3)
  return child ~= workflow or not step_is(step, 'open', round or served)
    or round and (served == round or cancelled == '1' or cancel_comes(parent))
end

-- Called when a task is retried. Records the caller for `lineage_after`; and in the step of a child run, that its own
-- retry has reached that run.
local function note_retry(task, workflow)
  local followed, step = unpack(fields(task, 'followed', 'step'), 1, 2)
  if not (followed or step) then
    return
  end
  local run = workflow and space .. 'workflow:' .. workflow or task
  local retriers, parent = unpack(fields(run, 'retriers', 'parent'), 1, 2)
  redis.call('HSET', run, 'retriers', cjson.encode(union(decoded(retriers), { by })))
  redis.call('HSET', task, 'retriedBy', by)
  local child, round, outer = unpack(parent and fields(space .. 'task:' .. parent, 'child', 'stepRound', 'workflow') or {}, 1, 3)
  if child and child == workflow and step_is(space .. 'task:' .. parent, 'open', round or 0) then
    redis.call('HSET', space .. 'task:' .. parent, 'childRound', round or 0)
    wake_step(parent)
    redis.call('HSET', run, 'lineage', lineage_after(space .. 'workflow:' .. outer, space .. 'task:' .. parent))
  end
end
