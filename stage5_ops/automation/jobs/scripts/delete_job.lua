-- delete_job: deletes a job with its revisions and its own schedule. Its runs stay, and running ones continue.
-- Returns OK; NOT_FOUND; CONFLICT: it has another revision; FENCED: it has secrets, and the caller is not an admin
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local Schedules = require 'lib.schedules'
local Shared = require 'shared'
local WorkIndex = require 'stage5_ops.automation.open_work.scripts.work_index'
local WorkRecords = require 'stage5_ops.automation.open_work.scripts.work_records'

-- `seen` is the revision that the caller saw, or '' for any. `admin` is '1' if the caller is one.
local job, revisions, jobs, deleted = unpack(KEYS, 8, 11)
local schedule, keep_times, approvals = Schedules.parse_keys(12), KEYS[16], KEYS[17]
local id, seen, admin = unpack(ARGV, 3, 5)

local revision, secrets, summary = hmget(job, 'revision', 'secrets', 'summary')
if not revision then
  return 'NOT_FOUND'
elseif admin ~= '1' and secrets == '1' then
  return 'FENCED'
elseif seen ~= '' and seen ~= revision then
  return 'CONFLICT'
end
redis.call('HSET', deleted, id, revision)
-- No description can match, because JSON escapes its quotes.
local keep = string.match(summary or '', '"keep": ?(%d[%d.e+]*)')
if keep then
  redis.call('HSET', keep_times, id, keep)
else
  redis.call('HDEL', keep_times, id)
end
local last = decoded(summary)
if last.approval then
  redis.call('HSET', approvals, id,
    cjson.encode({ revision = tonumber(revision), approval = last.approval, freeSteps = last.freeSteps }))
end
Shared.index_follower(id, summary)
redis.call('UNLINK', job, revisions)
redis.call('SREM', jobs, id)
Shared.drop_own_schedule(schedule, id)
WorkRecords.forget(id, 'schedule')
WorkIndex.refresh(id)
Pauses.forget(id, 'schedule')
ProjectLists.index_name(id, hmget(schedule.key, 'revision'))
return 'OK'
