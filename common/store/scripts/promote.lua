-- promote: makes due delayed tasks ready, judges tasks whose needed tasks may have ended, and checks limits.
-- The script finds out which tasks these are, so it builds their keys.
-- Returns how many were due, or `limit` if there is more to do
local Hooks = require 'hooks'
local Judging = require 'lib.judging'
local Limits = require 'lib.limits'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'

local delayed, pending, wakeup, task_prefix = unpack(KEYS, 8, 11)
local hints = KEYS[13] -- The ids of ended tasks that others wait for.
local limit = tonumber(ARGV[3])

local has_read_enough = false
local function judge(id, hint)
  Judging.judge(id, hint)
  has_read_enough = Judging.has_read_enough()
end

-- First the tasks that wait for an ended task. A task that is skipped here leaves a hint of its own.
local looks = 0
while looks < limit and not has_read_enough do
  local ended = redis.call('LPOP', hints)
  if not ended then
    break
  end
  local waiting = redis.pcall('SMEMBERS', task_prefix .. ended .. ':needed')
  for _, id in ipairs(waiting) do
    judge(id, ended)
  end
  looks = looks + #waiting + 1
end

local due = redis.call('ZRANGEBYSCORE', delayed, '-inf', Time.now, 'LIMIT', 0, limit)
local FIELDS = due[1] and { 'priority', 'status', 'waitsFor', 'limitedBy', unpack(Hooks.fields.promote) }
for _, id in ipairs(due) do
  local task = Status.read(id, task_prefix .. id, nil, FIELDS)
  if Hooks.pass_or_hold.due_task(task) then
    if task.status == 'PENDING' and task.waitsFor then
      judge(id)
    elseif task.status == 'PENDING' and task.limitedBy then
      Limits.park_or_wake(task.key, id, task.limitedBy)
    else
      redis.call('ZREM', delayed, id)
      Queue.add_ready(pending, wakeup, id, task.priority)
    end
  end
end
local has_more_lines = redis.call('EXISTS', space .. 'parking:limits') == 1 and Limits.check_wait_queues(limit)
return (has_read_enough or has_more_lines or redis.call('EXISTS', hints) == 1) and limit or #due
