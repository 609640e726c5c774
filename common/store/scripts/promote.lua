-- promote: makes due delayed tasks ready, and judges tasks whose needed tasks may have ended.
-- KEYS    8-13 as in resolve_dependencies.lua
--         The script finds out which tasks these are, so it builds their keys.
-- ARGV    3 the most tasks to check
-- Returns how many were due, or ARGV[3] if there is more to do
local Approvals = require 'stage5.approvals'
local Judging = require 'lib.judging'
local Lanes = require 'stage5.lanes'
local Queue = require 'lib.queue'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'
local Used = require 'stage5.used'

local limit = tonumber(ARGV[3])

-- Checks a task that waits for a place under a limit. Normally the task before it wakes it. But that task may not have
-- found an agent, so this task becomes ready if there is a free place.
local function look_at_limit(id, key)
  local task, place = KEYS[11] .. id, space .. 'limit:' .. key
  local most = tonumber(decoded(fields(task, 'limits'))[key]) or 1
  if redis.call('SCARD', place) >= most then
    redis.call('ZADD', KEYS[8], Time.now + Lanes.repair_after(id, Queue.LOOK_AGAIN), id)
    return
  end
  local turn = redis.call('ZSCORE', place .. ':waiting', id)
  redis.call('ZREM', place .. ':waiting', id)
  redis.call('HDEL', task, 'limitedBy')
  redis.call('ZREM', KEYS[8], id)
  Queue.ready_at(KEYS[9], KEYS[10], id, turn or Lanes.in_lane(id, Time.now))
end

Judging.follow_hints(limit)
local due = redis.call('ZRANGEBYSCORE', KEYS[8], '-inf', Time.now, 'LIMIT', 0, limit)
for _, id in ipairs(due) do
  local found = { fields(KEYS[11] .. id, 'priority', 'status', 'waitsFor', 'limitedBy', 'unapproved', 'unresolved',
    'ancestry') }
  Used.family_paths[id] = found[7] -- for the lanes of stage 5
  if found[2] == 'PENDING' and found[3] then
    Judging.judge(id)
  elseif found[2] == 'PENDING' and found[6] then
    Steps.go_on(id, KEYS[11] .. id)
  elseif found[5] then
    Approvals.await_approval(id, KEYS[11] .. id)
  elseif found[2] == 'PENDING' and found[4] then
    look_at_limit(id, found[4])
  else
    redis.call('ZREM', KEYS[8], id)
    Queue.ready(KEYS[9], KEYS[10], id, found[1])
  end
end
return (Judging.needs_read >= Judging.MOST_NEEDS or redis.call('EXISTS', KEYS[13]) == 1) and limit or #due
