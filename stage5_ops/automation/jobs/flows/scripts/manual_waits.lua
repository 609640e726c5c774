-- The times in which a workflow ran nothing and waited for a person: for a retry, or for an approval. Its duration leaves
-- them out (common/features/stage5/manual_waits.py). Its field `manualWaits` is a JSON list of {since, until}.
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

-- Shorter waits (ms) are ignored, so that the retries or ends of 1,000 tasks look through their workflow only once.
local SHORTEST = 1000

-- Returns the last end of a started task of a workflow, or ''. Returns nil while one of them is at work.
local function last_work(workflow, with_items)
  local key, latest = space .. 'workflow:' .. workflow, ''
  for name in string.gmatch(with_items and hmget(key, 'tasks') or Workflows.step_names(key), '%S+') do
    local status, started, ended, child, items =
      hmget(space .. 'task:' .. workflow .. '.' .. name, 'status', 'startedAt', 'finishedAt', 'child', 'itemsMade')
    if (started or '') == '' then
      ended = ''
    elseif not Status.final[status] then
      if items and not with_items then
        return last_work(workflow, true)
      end
      -- A step with items or with a child run does no work of its own.
      ended = items and '' or child and last_work(child)
    end
    if not ended then
      return
    elseif ended > latest then
      latest = ended
    end
  end
  return latest
end

-- Records a wait that began at the timestamp `since` and ends now, without the part in which the run was at work.
local seen = {}
local function record(run, since)
  if seen[run.id] then
    return
  end
  seen[run.id] = true
  local waits = decoded(hmget(run.key, 'manualWaits'))
  local recorded_until = waits[1] and Time.instant(waits[#waits]['until']) or 0
  local from = math.max(Time.instant(since or '') or Time.now, recorded_until)
  local worked_until = Time.now - from >= SHORTEST and last_work(run.id)
  if not worked_until then
    return
  end
  from = math.max(from, Time.instant(worked_until) or 0)
  if Time.now - from >= SHORTEST then
    waits[#waits + 1] = { since = Time.iso(from), ['until'] = Time.stamp }
    redis.call('HSET', run.key, 'manualWaits', cjson.encode(waits))
  end
end

-- Called before an ended task of a workflow is retried, or is copied for a machine that was left out. If a step retries
-- its child run, the outer runs have their record from the retry of that step.
local function on_retry(id, by_step)
  local runs = Nesting.runs_around(id)
  for _, run in ipairs(by_step and { runs[1] } or runs) do
    redis.call('HSET', run.key, 'retriedBy', by)
    record(run, hmget(space .. 'task:' .. id, 'finishedAt'))
  end
end

-- Called when a task is approved, with its approval from before; and when a task with an approval ends.
local function on_request_closed(id, approval)
  if approval.askedAt and approval.state ~= 'approved' then
    for _, run in ipairs(Nesting.runs_around(id)) do
      record(run, approval.askedAt)
    end
  end
end

return { on_retry = on_retry, on_request_closed = on_request_closed }
