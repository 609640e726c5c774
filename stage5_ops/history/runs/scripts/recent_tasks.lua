-- recent_tasks: returns the newest tasks in a status, with what they belong to. Writes nothing.
-- ARGV    3 the status  4 since when they have it (ms)  5 the most tasks
-- Returns JSON, per task: {id, since when (ms), name, agent, workflow, schedule, job, the job of its workflow}
local key, found, outer = index[ARGV[3]], {}, { [''] = '' }
for i, id in ipairs(redis.call('ZREVRANGEBYSCORE', key, '+inf', ARGV[4], 'LIMIT', 0, ARGV[5])) do
  local name, agent, workflow, tags, job =
    unpack(fields(space .. 'task:' .. id, 'name', 'agent', 'workflow', 'tags', 'job'), 1, 5)
  workflow = workflow or ''
  outer[workflow] = outer[workflow] or fields(space .. 'workflow:' .. workflow, 'job')[1] or ''
  found[i] = { id, tonumber(redis.call('ZSCORE', key, id)), name or id, agent or '', workflow,
    string.match(tags or '', '[{,] ?"schedule": ?"([%w_.-]+)"') or '', job or '', outer[workflow] }
end
return cjson.encode(found)
