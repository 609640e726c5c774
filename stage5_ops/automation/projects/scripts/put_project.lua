-- put_project: adds, changes or removes a project, unless somebody else has changed it since the caller read it.
-- Returns OK; SAME: it is like that already; CONFLICT: it was changed;
--         FENCED: a run has started since the caller's check, so the project can't be added or removed
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local Time = require 'lib.time'

local projects, all_tasks, all_workflows = unpack(KEYS, 8, 10)
-- `seen` is the JSON that the caller has read, and `wanted` the new one; '' for none. For a new project, `checked` is
-- when the caller began to look for unfinished runs (ms); otherwise it is ''.
local id, seen, wanted, checked = unpack(ARGV, 3, 6)

local function has_new_run(all, kind)
  for _, run in ipairs(redis.call('ZRANGEBYSCORE', all, checked, Time.now_text)) do
    local name = hmget(space .. kind .. run, 'job') or run
    if string.sub(name, 1, #id + 1) == id .. '-' then
      return true
    end
  end
end

local stored = redis.call('HGET', projects, id) or ''
if stored == wanted then
  return 'SAME'
elseif stored ~= seen then
  return 'CONFLICT'
elseif checked ~= '' and (has_new_run(all_tasks, 'task:') or has_new_run(all_workflows, 'workflow:')) then
  return 'FENCED'
elseif wanted ~= '' then
  redis.call('HSET', projects, id, wanted)
  if stored == '' then
    ProjectLists.adopt_names(id)
  end
  return 'OK'
end
if id ~= 'default' then
  for _, status in ipairs({ 'PENDING', 'SCHEDULED', 'DISPATCHED', 'RUNNING' }) do
    if ProjectIndexes.count_in_project(id, status) > 0 then
      return 'FENCED'
    end
  end
  ProjectLists.drop_project_indexes(id)
end
redis.call('HDEL', projects, id)
return 'OK'
