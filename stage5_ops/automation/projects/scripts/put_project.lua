-- put_project: adds, changes or removes a project, unless somebody else has changed it since the caller read it.
-- KEYS    8 projects:all  9 tasks:all  10 workflows:all. The indexes name the runs, so the script builds their keys.
-- ARGV    3 its id  4 the JSON that the caller has read, or ''  5 its new JSON, or '' to remove it
--         6 for a new project: when the caller began to look for unfinished runs (ms); otherwise ''
-- Returns OK; SAME: it is like that already; CONFLICT: it was changed;
--         FENCED: a run has started since the caller's check, so the project can't be added or removed
local ProjectIndexes = require 'stage5.project_indexes'
local ProjectLists = require 'stage5.project_lists'
local Time = require 'lib.time'

local id, seen, wanted, checked = unpack(ARGV, 3, 6)

local function has_new_run(all, kind)
  for _, run in ipairs(redis.call('ZRANGEBYSCORE', all, checked, Time.now_text)) do
    local name = fields(space .. kind .. run, 'job') or run
    if string.sub(name, 1, #id + 1) == id .. '-' then
      return true
    end
  end
end

local stored = redis.call('HGET', KEYS[8], id) or ''
if stored == wanted then
  return 'SAME'
elseif stored ~= seen then
  return 'CONFLICT'
elseif checked ~= '' and (has_new_run(KEYS[9], 'task:') or has_new_run(KEYS[10], 'workflow:')) then
  return 'FENCED'
elseif wanted ~= '' then
  redis.call('HSET', KEYS[8], id, wanted)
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
redis.call('HDEL', KEYS[8], id)
return 'OK'
