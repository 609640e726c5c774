-- put_project: adds, changes or removes a project, unless somebody else has changed it since the caller read it.
-- KEYS    8 projects:all
-- ARGV    3 its id  4 the JSON that the caller has read, or ''  5 its new JSON, or '' to remove it
-- Returns OK; SAME: it is like that already; CONFLICT: it was changed, or it has got a task and can't be removed
local id, seen, wanted = unpack(ARGV, 3, 5)
local stored = redis.call('HGET', KEYS[8], id) or ''
if stored == wanted then
  return 'SAME'
elseif stored ~= seen then
  return 'CONFLICT'
elseif wanted ~= '' then
  redis.call('HSET', KEYS[8], id, wanted)
  return 'OK'
end
if id ~= 'default' then
  for _, status in ipairs({ 'PENDING', 'SCHEDULED', 'DISPATCHED', 'RUNNING' }) do
    if count_in_project(id, status) > 0 then
      return 'CONFLICT'
    end
  end
  drop_project_indexes(id)
end
redis.call('HDEL', KEYS[8], id)
return 'OK'
