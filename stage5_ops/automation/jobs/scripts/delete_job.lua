-- delete_job: deletes a job with its revisions and its own schedule. Its runs and records of work stay.
-- Returns OK; NOT_FOUND; CONFLICT: it has another revision; FENCED: it has secrets, and the caller is not an admin
local Shared = require 'stage5_ops.automation.jobs.scripts.shared'

-- `seen` is the revision that the caller saw, or '' for any. `admin` is '1' if the caller is one.
-- With '1' in `dry_run`, it only answers.
local job = KEYS[8]
local id, seen, admin, dry_run = unpack(ARGV, 3, 6)

local revision, secrets = hmget(job, 'revision', 'secrets')
if not revision then
  return 'NOT_FOUND'
elseif admin ~= '1' and secrets == '1' then
  return 'FENCED'
elseif seen ~= '' and seen ~= revision then
  return 'CONFLICT'
elseif dry_run ~= '1' then
  Shared.delete_job(id)
end
return 'OK'
