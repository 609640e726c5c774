-- Who has written or scheduled a run.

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
  local job, revision, submitter = hmget(run, 'job', 'jobRevision', 'createdBy')
  if not job then
    return identity(submitter or '') and submitter
  end
  return decoded(hmget(space .. 'job:' .. job .. ':revisions', revision .. ':about')).updatedBy
end

-- Returns who has written the schedule of a job's task, or has asked it for runs; nil if nobody has.
local function schedulers_of(task)
  local started_by, job = hmget(task, 'jobStartedBy', 'job')
  local schedule = string.match(started_by, '^schedule:(.+)$')
  if not schedule then
    return nil
  end
  local of_job, writer, updater, askers =
    hmget(space .. 'schedule:' .. schedule, 'ownedByJob', 'writtenBy', 'updatedBy', 'askedBy')
  local people = decoded(askers)
  -- The job's own schedule is a part of what admins have written. That of another job, which names this one, is not.
  if not (of_job and schedule == job) then
    people[#people + 1] = of_job and hmget(space .. 'job:' .. schedule, 'updatedBy') or writer or updater or nil
  end
  return people[1] and people or nil
end

return { union = union, identity = identity, author_of = author_of, schedulers_of = schedulers_of }
