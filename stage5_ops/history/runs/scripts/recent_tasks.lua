-- recent_tasks: returns the newest tasks in a status, with what they belong to. Writes nothing.
-- Returns JSON, per task: {id, since when (ms), name, agent, workflow, schedule, job, the job of its workflow,
--         the step that started its workflow}. The agent of a step of `onEach` with a child run is its machine.
--         A step counts as RUNNING while a task of its child run does.
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local Shared = require 'stage5_ops.history.runs.scripts.shared'
local Status = require 'lib.status'

-- The tasks got the status at `since_ms` or later. `project` is '*' for all.
local status, since_ms, most, project = unpack(ARGV, 3, 6)

local key, found, outer = Status.index[status], {}, { [''] = {} }
local ids = project == '*' and redis.call('ZREVRANGEBYSCORE', key, '+inf', since_ms, 'LIMIT', 0, most)
  or ProjectLists.project_range(project, key, since_ms, '+inf', tonumber(most))

local function add(id, at_ms)
  local name, agent, workflow, tags, job, title, item, cause =
    hmget(space .. 'task:' .. id, 'name', 'agent', 'workflow', 'tags', 'job', 'title', 'itemOf', 'cause')
  if (agent or '') == '' and not item then
    agent = title
  end
  workflow = workflow or ''
  if not outer[workflow] then
    local its_job, parent = hmget(space .. 'workflow:' .. workflow, 'job', 'parent')
    outer[workflow] = { job = its_job, parent = parent }
    if status == 'RUNNING' and (parent or '') ~= '' then
      add(parent, at_ms)
    end
  end
  local row = { id, at_ms, name or id, agent or '', workflow,
    string.match(tags or '', '[{,] ?"schedule": ?"([%w_.-]+)"') or '', job or '',
    outer[workflow].job or '', outer[workflow].parent or '' }
  -- An allowed failure is only a warning of its run.
  found[#found + 1] = cause ~= 'ok' and Shared.is_visible(project, 'task:' .. id) and row or nil
end

for _, id in ipairs(ids) do
  add(id, tonumber(redis.call('ZSCORE', key, id) or 0))
end
return cjson.encode(found)
