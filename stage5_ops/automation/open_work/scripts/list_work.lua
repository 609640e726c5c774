-- list_work: returns the open work of jobs, the oldest first. Writes nothing.
-- Returns JSON, per job: {count, dropped, days, followers, work: results of `OpenWork.state`, each with its `id`}.
--         `work` has at most `limit` of each list
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'
local WorkRules = require 'stage5_ops.automation.open_work.scripts.work_rules'

local limit, all_reasons, jobs = tonumber(ARGV[3]), ARGV[4] == '1', { unpack(ARGV, 5) }

local function add(row, job, list, dropped)
  local key = space .. 'work:' .. job
  row.count = row.count + redis.call('ZCARD', key .. ':' .. list)
  row.dropped = row.dropped + tonumber(hmget(key, dropped) or 0)
  for _, id in ipairs(redis.call('ZRANGE', key .. ':' .. list, 0, limit - 1)) do
    local state = OpenWork.state(job, id)
    -- An earlier release can open work without removing it from the other list.
    if state.open and (list == 'open' or not hmget(key, 'open:' .. id)) then
      state.id = id
      table.insert(row.work, state)
    else
      row.count = row.count - 1
    end
  end
end

local rows = {}
for n, job in ipairs(jobs) do
  local row = { count = 0, dropped = 0, work = {} }
  add(row, job, 'open', 'dropped')
  if all_reasons then
    add(row, job, 'undone', 'droppedUndone')
  end
  if row.work[1] then
    row.days = WorkRules.read(WorkRules.owner_named(job)).days
    row.followers = LeftOut.owing_followers(job)
  end
  rows[n] = row
end
return cjson.encode(rows)
