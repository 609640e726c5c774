-- recent_tasks: returns the newest tasks in a status, with what they belong to. Writes nothing.
-- ARGV    3 the status  4 since when they have it (ms)  5 the most tasks  6 a project, or '*' for all
-- Returns JSON, per task: {id, since when (ms), name, agent, workflow, schedule, job, the job of its workflow,
--         the step that started its workflow}. The agent of a step of `onEach` with a child run is its machine.
local ProjectLists = require 'stage5.project_lists'
local Shared = require 'shared'
local Status = require 'lib.status'

local key, found, outer = Status.index[ARGV[3]], {}, { [''] = {} }
local ids = ARGV[6] == '*' and redis.call('ZREVRANGEBYSCORE', key, '+inf', ARGV[4], 'LIMIT', 0, ARGV[5])
  or ProjectLists.project_range(ARGV[6], key, ARGV[4], '+inf', tonumber(ARGV[5]))
for _, id in ipairs(ids) do
  local name, agent, workflow, tags, job, title, item, cause =
    fields(space .. 'task:' .. id, 'name', 'agent', 'workflow', 'tags', 'job', 'title', 'itemOf', 'cause')
  if (agent or '') == '' and not item then
    agent = title
  end
  workflow = workflow or ''
  outer[workflow] = outer[workflow] or { fields(space .. 'workflow:' .. workflow, 'job', 'parent') }
  local row = { id, tonumber(redis.call('ZSCORE', key, id) or 0), name or id, agent or '', workflow,
    string.match(tags or '', '[{,] ?"schedule": ?"([%w_.-]+)"') or '', job or '',
    outer[workflow][1] or '', outer[workflow][2] or '' }
  -- An allowed failure is only a warning of its run.
  found[#found + 1] = cause ~= 'ok' and Shared.is_visible(ARGV[6], 'task:' .. id) and row or nil
end
return cjson.encode(found)
