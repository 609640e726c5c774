-- Included after the prelude in scripts that create tasks: submit, fire, workflow.
-- KEYS    8 tasks:all  9 queue:pending  10 bell:pending  11 queue:delayed  12 tasks:expiring
-- Defines create
local Approvals = require 'stage5.approvals'
local Deadlines = require 'lib.deadlines'
local Groups = require 'stage5.groups'
local History = require 'lib.history'
local Needs = require 'lib.needs'
local ProjectIndexes = require 'stage5.project_indexes'
local Queue = require 'lib.queue'
local Runs = require 'stage5.runs'
local Status = require 'lib.status'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'

-- Returns the fields of a request that decide when the task can start, and the fields for stage 5. The request's fields
-- are ARGV[from] to ARGV[to].
local TURN = { startAt = true, delay = true, startBy = true, startWithin = true, priority = true, needs = true,
  workflow = true, lateAfter = true, unapproved = true, unresolved = true, group = true }
local function turn_of(from, to)
  local asked = {}
  for i = from, to, 2 do
    if TURN[ARGV[i]] then
      asked[ARGV[i]] = ARGV[i + 1]
    end
  end
  return asked
end

-- Stores when the task is due and its start deadline, if the request has them.
-- Returns the due time as ISO 8601 text, or a false value if the task can start now.
local function set_times(task, id, asked)
  local due = asked.startAt and Time.instant(asked.startAt) or asked.delay and Time.now + math.floor(asked.delay * 1000)
  due = due and due > Time.now and Time.iso(due)
  if due then
    redis.call('HSET', task, 'dueAt', due)
  end
  if asked.startBy or asked.startWithin then
    Deadlines.set_deadline(KEYS[12], task, id)
  end
  return due
end

local created = History.entry('submit', '', 'PENDING', '0', '')

-- Creates a PENDING task. It is ready, or waits until it is due or the tasks that it needs have ended.
-- Its fields are ARGV[from] to ARGV[to]: field, value, ...
local function create(task, history, id, digest, request_id, from, to)
  redis.call('HSET', task, 'taskId', id, 'status', 'PENDING', 'attempt', '0', 'digest', digest,
    'requestId', request_id, 'createdAt', Time.stamp, 'updatedAt', Time.stamp, unpack(ARGV, from, to))
  redis.call('RPUSH', history, created)
  redis.call('ZADD', Status.index.PENDING, Time.now_text, id)
  redis.call('ZADD', KEYS[8], Time.now_text, id)
  local asked = turn_of(from, to)
  local due = set_times(task, id, asked)
  local held_back = Runs.on_create(task, id, from, asked)
  ProjectIndexes.index_by_project(task, id, Status.index.PENDING, Time.now_text)
  ProjectIndexes.index_by_project(task, id, KEYS[8], Time.now_text)
  if asked.group then
    Groups.hold_member(task, id, asked.group)
  end
  if asked.needs or asked.group then
    Needs.wait_for_needs(KEYS[11], task, id, asked.needs, asked.workflow)
  elseif asked.unresolved then
    Steps.wait_for_server(id)
  elseif held_back then
    Approvals.wait_for_approval(id, task)
  else
    Queue.wait_in_turn(KEYS[11], KEYS[9], KEYS[10], id, due, asked.priority)
  end
end

return { create = create }
