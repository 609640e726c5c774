-- put_job: creates a job, or gives it a new revision. Repeating it changes nothing.
-- KEYS    8 job:<id>  9 job:<id>:revisions  10 jobs:all  11 jobs:deleted  12-15 its schedule, as in schedule.lua
--         17 jobs:approvals
-- ARGV    3 id  4 the revision that the caller saw: '' for any, '0' for none  5 '1' if the caller is an admin
--         6 spec as JSON  7 its digest  8 '1' if it has secrets, else ''  9 '1' to set the source, and 10 the source
--         11 how many revisions to keep  12 what lists show of it, as JSON  13 its git commit, or ''
--         from 14 on, if it has a schedule: the arguments of schedule.lua
-- Returns {answer, '1' if the job is new}
--         OK; SAME: it has this definition and source already; CONFLICT: it has another revision; NOT_FOUND: it was
--         deleted; FENCED: the old or the new revision has secrets, and the caller is not an admin;
--         STALE_STATE: the schedule with its id was changed meanwhile, or is not the job's, or its calendar was changed
local History = require 'lib.history'
local JobSchedules = require 'stage5.job_schedules'
local ProjectLists = require 'stage5.project_lists'
local Schedules = require 'lib.schedules'
local Shared = require 'shared'
local Time = require 'lib.time'

local job, revisions = KEYS[8], KEYS[9]
local id, seen, admin, spec, digest, secrets = unpack(ARGV, 3, 8)
local revision, old_digest, old_secrets, old_source = fields(job, 'revision', 'digest', 'secrets', 'source')
local source = ARGV[9] == '1' and ARGV[10] or old_source or ''

-- Before the check of the revision, because the first of two equal calls has changed it.
if revision and old_digest == digest and old_source == source then
  JobSchedules.note_trust(job, old_digest, digest, admin)
  redis.call('HSET', job, 'typed', '1')
  return { 'SAME', '' }
elseif admin ~= '1' and (secrets == '1' or old_secrets == '1') then
  return { 'FENCED', '' }
elseif seen ~= '' and seen ~= (revision or '0') then
  return { revision and 'CONFLICT' or 'NOT_FOUND', '' }
end

if old_digest ~= digest and ARGV[14] then
  local found, owned = fields(KEYS[14], 'revision', 'ownedByJob')
  if found and not owned or (found or '0') ~= ARGV[15] or Schedules.write_schedule(12, 14, true)[1] == 'STALE_STATE' then
    return { 'STALE_STATE', '' }
  end
  redis.call('HSET', KEYS[14], 'ownedByJob', '1')
elseif old_digest ~= digest then
  Shared.drop_own_schedule(12, id)
end

redis.call('HSET', job, 'source', source, 'typed', '1')
JobSchedules.note_trust(job, old_digest, digest, admin)
if revision and old_digest == digest then
  return { 'OK', '' }
end

local number = (tonumber(revision or redis.call('HGET', KEYS[11], id)) or 0) + 1
if not revision then
  redis.call('HSET', job, 'jobId', id, 'createdAt', Time.stamp)
  redis.call('SADD', KEYS[10], id)
  ProjectLists.index_name(id, true)
  redis.call('HDEL', KEYS[11], id)
end
if admin == '1' then
  redis.call('HDEL', KEYS[17], id)
end
Shared.index_follower(id, fields(job, 'summary'), ARGV[12])
local text, dropped = string.format('%d', number), string.format('%d', number - tonumber(ARGV[11]))
redis.call('HSET', job, 'revision', text, 'spec', spec, 'digest', digest, 'secrets', secrets, 'summary', ARGV[12],
  'updatedAt', Time.stamp, 'updatedBy', by)
local commit = ARGV[13] ~= '' and ',"commit":' .. cjson.encode(ARGV[13]) or ''
redis.call('HSET', revisions, text, spec, text .. ':about',
  '{"updatedAt":"' .. Time.stamp .. '","updatedBy":' .. History.author.json .. commit .. '}')
redis.call('HDEL', revisions, dropped, dropped .. ':about')
if string.find(spec, '"lateAfter"', 1, true) then
  -- stage5_ops/automation/late_runs then checks the schedules that run it.
  redis.call('ZADD', space .. 'late:watched', Time.now_text, 'job:' .. id)
end
return { 'OK', revision and '' or '1' }
