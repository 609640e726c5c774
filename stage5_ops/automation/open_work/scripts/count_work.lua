-- count_work: returns for each job how much open work it has, with any reason. Writes nothing.
-- It usually reads one record of each list, however long that is.
local OpenWork = require 'stage5_ops.automation.open_work.scripts.open_work'

local jobs = { unpack(ARGV, 3) }

local function count(job, list)
  local key = space .. 'work:' .. job
  local listed = redis.call('ZCARD', key .. ':' .. list)
  -- Work that a newer run or an earlier release has done stays listed until clean_up.lua removes it.
  for done = 0, listed - 1 do
    local id = redis.call('ZRANGE', key .. ':' .. list, done, done)[1]
    -- An earlier release can open work without removing it from the other list.
    if OpenWork.state(job, id).open and (list == 'open' or not hmget(key, 'open:' .. id)) then
      return listed - done
    end
  end
  return 0
end

local counts = {}
for n, job in ipairs(jobs) do
  counts[n] = count(job, 'open') + count(job, 'undone')
end
return counts
