-- put_job: creates a job, or gives it a new revision. Repeating it changes nothing.
-- Returns {answer, '1' if the job is new}
--         OK; SAME: it has this definition and source already; CONFLICT: it has another revision; NOT_FOUND: it was
--         deleted; FENCED: the old or the new revision has secrets, and the caller is not an admin;
--         STALE_STATE: the schedule with its id was changed meanwhile, or is not the job's, or its calendar was changed
local Formerly = require 'stage5_ops.automation.jobs.scripts.formerly'
local History = require 'lib.history'
local JobSchedules = require 'stage5_ops.automation.jobs.scripts.job_schedules'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Schedules = require 'lib.schedules'
local Shared = require 'stage5_ops.automation.jobs.scripts.shared'
local Time = require 'lib.time'
local WorkChanges = require 'stage5_ops.automation.open_work.scripts.changes'

-- `seen` is the revision that the caller saw: '' for any, '0' for none. `admin`, `secrets` and `sets_source` are '1' for
-- yes. `spec` is JSON, like the `summary` that lists show. `git_commit` can be ''. Without a schedule, `schedule.id` is nil.
local job, revisions, jobs, deleted = unpack(KEYS, 8, 11)
local id, seen, admin, spec, digest, secrets = unpack(ARGV, 3, 8)
local sets_source, new_source, kept_revisions, summary, git_commit = unpack(ARGV, 9, 13)
local schedule, approvals = Schedules.parse(12, 14), KEYS[17]

local revision, old_digest, old_secrets, old_source = hmget(job, 'revision', 'digest', 'secrets', 'source')
local source = sets_source == '1' and new_source or old_source or ''

-- Before the check of the revision, because the first of two equal calls has changed it.
if revision and old_digest == digest and old_source == source then
  JobSchedules.note_trust(job, old_digest, digest, admin)
  return { 'SAME', '' }
elseif admin ~= '1' and (secrets == '1' or old_secrets == '1') then
  return { 'FENCED', '' }
elseif seen ~= '' and seen ~= (revision or '0') then
  return { revision and 'CONFLICT' or 'NOT_FOUND', '' }
end

local refusal = old_digest ~= digest and Formerly.refusal(id, spec, admin)
if refusal then
  return { refusal, '' }
end

if old_digest ~= digest and schedule.id then
  schedule.by_owner = true
  local found, owned = hmget(schedule.key, 'revision', 'ownedByJob')
  if found and not owned or (found or '0') ~= schedule.seen or Schedules.write(schedule)[1] == 'STALE_STATE' then
    return { 'STALE_STATE', '' }
  end
  redis.call('HSET', schedule.key, 'ownedByJob', '1')
elseif old_digest ~= digest then
  Shared.drop_own_schedule(schedule, id)
end

redis.call('HSET', job, 'source', source)
JobSchedules.note_trust(job, old_digest, digest, admin)
if revision and old_digest == digest then
  return { 'OK', '' }
end

local number = (tonumber(revision or redis.call('HGET', deleted, id)) or 0) + 1
if not revision then
  redis.call('HSET', job, 'jobId', id, 'createdAt', Time.stamp)
  redis.call('SADD', jobs, id)
  ProjectLists.index_name(id, true)
  redis.call('HDEL', deleted, id)
end
if redis.call('HSETNX', job, 'typed', '1') == 1 and revision then
  redis.call('HSET', job, 'lastUntyped', revision)
end
if admin == '1' then
  redis.call('HDEL', approvals, id)
end
Shared.index_follower(id, hmget(job, 'summary'), summary)
local text, dropped = string.format('%d', number), string.format('%d', number - tonumber(kept_revisions))
redis.call('HSET', job, 'revision', text, 'spec', spec, 'digest', digest, 'secrets', secrets, 'summary', summary,
  'updatedAt', Time.stamp, 'updatedBy', by)
local replaced = Formerly.on_put(id, spec)
WorkChanges.note_definition(id)
RunOrder.follow_definition(id)
if replaced then
  RunOrder.inherit_runs(replaced, id)
end
local commit = git_commit ~= '' and ',"commit":' .. cjson.encode(git_commit) or ''
redis.call('HSET', revisions, text, spec, text .. ':about',
  '{"updatedAt":"' .. Time.stamp .. '","updatedBy":' .. History.author.json .. commit .. '}')
redis.call('HDEL', revisions, dropped, dropped .. ':about')
if string.find(spec, '"lateAfter"', 1, true) then
  -- stage5_ops/automation/late_runs then checks the schedules that run it.
  redis.call('ZADD', space .. 'late:watched', Time.now_text, 'job:' .. id)
end
return { 'OK', revision and '' or '1' }
