-- list_work: returns the open work of jobs, the oldest first. Writes nothing.
-- Returns JSON, per job: {count, dropped, work: at most `limit` results of `OpenWork.state`, each with its `id`}
local OpenWork = require 'stage5.open_work'

local limit, jobs = tonumber(ARGV[3]), { unpack(ARGV, 4) }

local rows = {}
for n, job in ipairs(jobs) do
  local key = space .. 'work:' .. job
  local row = { count = redis.call('ZCARD', key .. ':open'), dropped = tonumber(hmget(key, 'dropped') or 0), work = {} }
  for _, id in ipairs(redis.call('ZRANGE', key .. ':open', 0, limit - 1)) do
    local state = OpenWork.state(job, id)
    if state.open then
      state.id = id
      table.insert(row.work, state)
    else
      row.count = row.count - 1
    end
  end
  rows[n] = row
end
return cjson.encode(rows)
