-- index_work: names the open work of jobs, without finding out its state, which takes far longer. Writes nothing.
-- Returns JSON, per job: a list of {the id of the work, its planned time, the reason in its record}
local jobs = { unpack(ARGV, 3) }

local function add(entries, job, list)
  local key = space .. 'work:' .. job
  for _, id in ipairs(redis.call('ZRANGE', key .. ':' .. list, 0, -1)) do
    local text, as_open = hmget(key, list .. ':' .. id, 'open:' .. id)
    -- An earlier release can open work without removing it from the other list.
    if text and (list == 'open' or not as_open) then
      local record = cjson.decode(text)
      entries[#entries + 1] = { id, record.plannedAt, record.gap or record.reason or 'failed' }
    end
  end
end

local rows = {}
for n, job in ipairs(jobs) do
  rows[n] = {}
  add(rows[n], job, 'open')
  add(rows[n], job, 'undone')
end
return cjson.encode(rows)
