-- delete_job: deletes a job with its revisions and its own schedule. Its runs stay, and running ones continue.
-- KEYS    8 job:<id>  9 job:<id>:revisions  10 jobs:all  11 jobs:deleted  12-15 its schedule, as in schedule.lua
--         16 jobs:keep  17 jobs:approvals
-- ARGV    3 id  4 the revision that the caller saw, or '' for any  5 '1' if the caller is an admin
-- Returns OK; NOT_FOUND; CONFLICT: it has another revision; FENCED: it has secrets, and the caller is not an admin
local ProjectLists = require 'stage5.project_lists'
local Shared = require 'shared'

local id, seen, admin = unpack(ARGV, 3, 5)
local revision, secrets, summary = fields(KEYS[8], 'revision', 'secrets', 'summary')
if not revision then
  return 'NOT_FOUND'
elseif admin ~= '1' and secrets == '1' then
  return 'FENCED'
elseif seen ~= '' and seen ~= revision then
  return 'CONFLICT'
end
redis.call('HSET', KEYS[11], id, revision)
-- No description can match, because JSON escapes its quotes.
local keep = string.match(summary or '', '"keep": ?(%d[%d.e+]*)')
if keep then
  redis.call('HSET', KEYS[16], id, keep)
else
  redis.call('HDEL', KEYS[16], id)
end
local last = decoded(summary)
if last.approval then
  redis.call('HSET', KEYS[17], id,
    cjson.encode({ revision = tonumber(revision), approval = last.approval, freeSteps = last.freeSteps }))
end
Shared.index_follower(id, summary)
redis.call('UNLINK', KEYS[8], KEYS[9])
redis.call('SREM', KEYS[10], id)
Shared.drop_own_schedule(12, id)
ProjectLists.index_name(id, fields(KEYS[14], 'revision'))
return 'OK'
