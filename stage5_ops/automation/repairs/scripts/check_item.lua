-- check_item: finds what keeps a waiting item of a repair from starting, or a running one from ending. Writes nothing.
-- Returns {the code of a reason, whom it is about}; {} if there is none
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'

local ticket, state = ARGV[3], ARGV[4]

-- Returns a follower of this ended run, at any depth, that has yet to start or to end.
local function unfinished_follower(item)
  local name = item.progress.run
  local first = hmget(space .. name, 'followsFirst') or item.job_id .. '#' .. item.progress.number
  local is_follower = {}
  for _, job in ipairs(item.followers) do
    is_follower[job] = true
    for _, other in ipairs(Repairs.unfinished_runs(job)) do
      if hmget(space .. other, 'followsFirst') == first then
        return Repairs.title_of(other)
      end
    end
  end
  for _, member in ipairs(item.followers[1] and redis.call('ZRANGE', space .. 'after:due', 0, 999) or {}) do
    local job = string.match(member, '^%S+')
    local ended = is_follower[job] and decoded(hmget(space .. 'after:ends', member)) or {}
    if (ended.first or ended.name) == first then
      return job
    end
  end
end

local item = Repairs.read_item(ticket)
if state == 'waiting' then
  return { Repairs.obstacle(ticket) }
elseif item.progress.state ~= state or Repairs.goes_on(Repairs.id_of(item.progress.run)) then
  return { 'taken' }
end
local follower = unfinished_follower(item)
return follower and { 'follower', follower } or {}
