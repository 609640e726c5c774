-- Creates tasks. A new task is a table with its `id`, `digest`, the `key` of its hash and of its `history`, and the fields
-- of its request by their names. It can have a `request_id`, or in `fired_for` the time for which a schedule creates it.
-- Scripts check it against `bounds`: how many tasks may be `waiting` in total, and the `budget` of tasks of one run.
-- With `only_total`, the hooks apply no quota.
local Deadlines = require 'lib.deadlines'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Needs = require 'lib.needs'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'

-- The first own keys of every script that creates tasks.
local keys = { all = KEYS[8], pending = KEYS[9], wakeup = KEYS[10], delayed = KEYS[11], expiring = KEYS[12] }

-- Adds its fields to a new task or workflow: each by its name, and all as the list `flat` for HSET. The arguments from
-- `at` on are: how many follow, field, value, ... Returns the position after them.
local function parse_fields(new, at)
  local flat = { unpack(ARGV, at + 1, at + ARGV[at]) }
  for i = 1, #flat, 2 do
    new[flat[i]] = flat[i + 1]
  end
  new.flat = flat
  return at + 1 + #flat
end

-- Stores when the task is due and its start deadline, if the request has them.
-- Returns the due time as ISO 8601 text, or a false value if the task can start now.
local function set_times(task)
  local due = task.startAt and Time.instant(task.startAt) or task.delay and Time.now + math.floor(task.delay * 1000)
  due = due and due > Time.now and Time.iso(due)
  if due then
    redis.call('HSET', task.key, 'dueAt', due)
  end
  if task.startBy or task.startWithin then
    Deadlines.set_deadline(keys.expiring, task.key, task.id)
  end
  return due
end

local created = History.entry('submit', '', 'PENDING', '0', '')

-- Creates a PENDING task. It is ready, or waits until it is due or the tasks that it needs have ended.
local function create(task)
  redis.call('HSET', task.key, 'taskId', task.id, 'status', 'PENDING', 'attempt', '0', 'digest', task.digest,
    'requestId', task.request_id or '', 'createdAt', Time.stamp, 'updatedAt', Time.stamp, unpack(task.flat))
  redis.call('RPUSH', task.history, created)
  redis.call('ZADD', Status.index.PENDING, Time.now_text, task.id)
  redis.call('ZADD', keys.all, Time.now_text, task.id)
  local due = set_times(task)
  Hooks.created.task(task, keys.all)
  if task.needs then
    Needs.wait_for_needs(task.key, task.id, task.needs, task.workflow)
  elseif Hooks.pass_or_hold.new_task(task) then
    Queue.enqueue(keys.delayed, keys.pending, keys.wakeup, task.id, due, task.priority)
  end
end

return { keys = keys, parse_fields = parse_fields, create = create }
