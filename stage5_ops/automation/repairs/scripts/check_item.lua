-- check_item: finds what keeps a waiting item of a repair from starting, or a running one from ending. Writes nothing.
-- Returns {the code of a reason, whom it is about}; {} if there is none
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'
local Time = require 'lib.time'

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

-- Returns a follower that is running or about to start, whichever run it follows. It takes a change of a leader's work
-- three steps to reach it: `changed`, `to-check` and after:due.
local function busy_follower(item)
  local is_follower = {}
  for _, job in ipairs(item.followers) do
    is_follower[job] = true
    local run = Repairs.unfinished_runs(job)[1]
    if run then
      return Repairs.title_of(run)
    end
    local has_changes = redis.call('EXISTS', Records.key_of(item.job_id, 'changed'), Records.key_of(job, 'changed')) > 0
    if has_changes or redis.call('ZCOUNT', Records.key_of(job, 'to-check'), '-inf', Time.now_text) > 0 then
      return job
    end
  end
  for _, member in ipairs(item.followers[1] and redis.call('ZRANGE', space .. 'after:due', 0, 999) or {}) do
    if is_follower[string.match(member, '^%S+')] then
      return string.match(member, '^%S+')
    end
  end
end

-- A repair waits for the followers of each item. A backfill waits for them only once, when it has started all items.
local function awaited_follower(item)
  if not item.piece then
    return unfinished_follower(item)
  end
  return tonumber(hmget(item.key, 'count:waiting') or 0) == 0 and busy_follower(item)
end

local item = Repairs.read_item(ticket)
if state == 'waiting' then
  return { Repairs.obstacle(ticket) }
elseif item.progress.state ~= state or Repairs.goes_on(Repairs.id_of(item.progress.run)) then
  return { 'taken' }
end
local follower = awaited_follower(item)
return follower and { 'follower', follower } or {}
